// The part of a map that is in sight. All of it is, until the user moves or zooms it.
import { select } from "d3-selection";
import { type D3ZoomEvent, zoom, zoomIdentity, zoomTransform } from "d3-zoom";
import type { ComponentChildren } from "preact";
import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { type Layout, type Point, type Shapes, type Size, bestLayout, fittingScale, layout } from "./layout";

type Props = { shapes: Shapes; tools: ComponentChildren; children: (placed: Layout) => ComponentChildren };

const ZOOM_STEP = 1.3, MOVE_STEP = 60, MAX_SCALE = 3, MIN_SCALE = 0.1;
const MIN_HEIGHT = 300, MARGIN = 14; // pixels
const MOVES: Record<string, [number, number]> = { ArrowLeft: [1, 0], ArrowRight: [-1, 0], ArrowUp: [0, 1], ArrowDown: [0, -1] };
const ZOOMS: Record<string, number> = { "+": ZOOM_STEP, "=": ZOOM_STEP, "-": 1 / ZOOM_STEP };

/** How far a new layout has moved the box that was nearest to `centre`. */
function shift(before: Layout, after: Layout, centre: Point): Point {
  const distance = (box: Point) => Math.hypot(box.x - centre.x, box.y - centre.y);
  const staying = [...before.boxes].filter(([id]) => after.boxes.has(id));
  const [nearest] = staying.sort(([, a], [, b]) => distance(a) - distance(b));
  if (!nearest) return { x: 0, y: 0 };
  const [id, old] = nearest, now = after.boxes.get(id)!;
  return { x: now.x - old.x, y: now.y - old.y };
}

export function Viewport({ shapes, tools, children }: Props) {
  const svg = useRef<SVGSVGElement>(null), content = useRef<SVGGElement>(null), shown = useRef<Layout | undefined>(undefined);
  const scrollBeforeTab = useRef<number | undefined>(undefined);
  const [panel, setPanel] = useState<Size>();
  const [fitted, setFitted] = useState(true);
  const behaviour = useMemo(() => zoom<SVGSVGElement, unknown>().scaleExtent([MIN_SCALE, MAX_SCALE]).clickDistance(4), []);
  const surface = () => select(svg.current!);
  const placed = useMemo(
    () => (!fitted && shown.current ? layout(shapes, shown.current.direction) : panel && bestLayout(shapes, panel)),
    [JSON.stringify(shapes), panel?.width, panel?.height, fitted],
  );

  useLayoutEffect(() => {
    behaviour.on("zoom", ({ transform, sourceEvent }: D3ZoomEvent<SVGSVGElement, unknown>) => {
      content.current!.setAttribute("transform", `${transform}`);
      if (sourceEvent) setFitted(false);
    });
    surface().call(behaviour);
    const measure = () => { // it reaches to the bottom of the window, wherever it begins
      const { top, width } = svg.current!.getBoundingClientRect();
      setPanel({ width, height: Math.max(MIN_HEIGHT, Math.floor(innerHeight - top - scrollY - MARGIN)) });
    };
    const observer = new ResizeObserver(measure);
    measure();
    observer.observe(document.body);
    addEventListener("resize", measure);
    return () => {
      observer.disconnect();
      removeEventListener("resize", measure);
    };
  }, []);

  useLayoutEffect(() => {
    if (!placed || !panel) return;
    if (fitted) {
      const scale = fittingScale(placed, panel);
      const centred = zoomIdentity.translate((panel.width - scale * placed.width) / 2, (panel.height - scale * placed.height) / 2);
      behaviour.transform(surface(), centred.scale(scale));
    } else if (shown.current) {
      const [x, y] = zoomTransform(svg.current!).invert([panel.width / 2, panel.height / 2]);
      const moved = shift(shown.current, placed, { x, y });
      behaviour.translateBy(surface(), -moved.x, -moved.y);
    }
    shown.current = placed;
  }, [placed]);

  const zoomBy = (factor: number) => {
    setFitted(false);
    behaviour.scaleBy(surface(), factor);
  };
  const moveBy = (x: number, y: number) => {
    const scale = zoomTransform(svg.current!).k;
    setFitted(false);
    behaviour.translateBy(surface(), x / scale, y / scale);
  };
  const onKeyDown = (event: KeyboardEvent) => {
    if (event.key === "Tab") scrollBeforeTab.current = scrollY;
    if (event.ctrlKey || event.metaKey || event.altKey) return; // the browser's own
    const move = MOVES[event.key], factor = ZOOMS[event.key];
    if (move) moveBy(MOVE_STEP * move[0], MOVE_STEP * move[1]);
    else if (factor) zoomBy(factor);
    else if (event.key === "0") setFitted(true);
    else return;
    event.preventDefault();
  };
  const revealFocus = ({ target }: FocusEvent) => {
    const link = target as Element;
    if (link === svg.current || !svg.current!.contains(link) || !link.matches(":focus-visible")) return;
    const inner = link.getBoundingClientRect(), outer = svg.current!.getBoundingClientRect();
    if (inner.left >= outer.left && inner.right <= outer.right && inner.top >= outer.top && inner.bottom <= outer.bottom) return;
    scrollTo(scrollX, scrollBeforeTab.current ?? scrollY); // the browser has scrolled to where the link would be without the panel
    moveBy((outer.left + outer.right - inner.left - inner.right) / 2, (outer.top + outer.bottom - inner.top - inner.bottom) / 2);
  };

  return (
    <div class="panel map" onKeyDown={onKeyDown} onFocusIn={revealFocus}>
      <div class="tools">
        {tools}
        <button aria-label="Zoom out" title="Zoom out ( - )" onClick={() => zoomBy(1 / ZOOM_STEP)}>−</button>
        <button aria-label="Zoom in" title="Zoom in ( + )" onClick={() => zoomBy(ZOOM_STEP)}>+</button>
        <button title="Show the whole map ( 0 )" onClick={() => setFitted(true)}>Fit</button>
      </div>
      <svg ref={svg} height={panel?.height} role="group" aria-label="Map" aria-description="Arrow keys move it, plus and minus zoom, zero fits it." tabindex={0}>
        <g ref={content}>{placed && children(placed)}</g>
      </svg>
    </div>
  );
}
