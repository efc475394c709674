// Where the boxes and edges of a map go.
import dagre from "@dagrejs/dagre";

export type Point = { x: number; y: number };
export type Size = { width: number; height: number };
export type Direction = "LR" | "TB";
export type Shapes = { boxes: (Size & { id: string })[]; edges: (Size & { key: string; from: string; to: string })[] };
export type Layout = Size & { direction: Direction; boxes: Map<string, Point & Size>; edges: Map<string, Point & { path: string }> };

const LARGEST = 1.1, LEGIBLE = 0.9; // scales
const SPACING = { LR: { nodesep: 14, edgesep: 7, ranksep: 46 }, TB: { nodesep: 14, edgesep: 6, ranksep: 52 } };

/** The scale at which all of `content` is in `panel`. */
export const fittingScale = (content: Size, panel: Size) => Math.min(LARGEST, panel.width / content.width, panel.height / content.height);

/** From left to right, unless that is hard to read in `panel` and from top to bottom is larger. */
export function bestLayout(shapes: Shapes, panel: Size): Layout {
  const across = layout(shapes, "LR");
  if (fittingScale(across, panel) >= LEGIBLE) return across;
  const down = layout(shapes, "TB");
  return fittingScale(down, panel) > fittingScale(across, panel) ? down : across;
}

export function layout(shapes: Shapes, direction: Direction): Layout {
  const graph = new dagre.graphlib.Graph({ multigraph: true });
  graph.setGraph({ rankdir: direction, ...SPACING[direction], marginx: 12, marginy: 12 });
  for (const { id, width, height } of shapes.boxes) graph.setNode(id, { width, height });
  for (const { key, from, to, width, height } of shapes.edges) graph.setEdge(from, to, { width, height, labelpos: "c" }, key);
  dagre.layout(graph);
  const boxes: Layout["boxes"] = new Map(shapes.boxes.map(({ id }) => [id, graph.node(id)]));
  const edges: Layout["edges"] = new Map();
  for (const { key, from, to } of shapes.edges) {
    const { x, y, points } = graph.edge(from, to, key);
    edges.set(key, { x, y, path: curve(boxes.get(from)!, boxes.get(to)!, points.slice(1, -1), direction) });
  }
  const { width, height } = graph.graph();
  return { direction, width, height, boxes, edges };
}

/** From the side of one box to the side of the other. It passes each point between in `direction`. */
function curve(from: Point & Size, to: Point & Size, between: Point[], direction: Direction): string {
  const [along, across, length, breadth] = direction === "LR" ? (["x", "y", "width", "height"] as const) : (["y", "x", "height", "width"] as const);
  const forwards = Math.sign(to[along] - from[along]);
  const side = (box: Point & Size, sign: number, next: Point = box): Point => {
    const room = box[breadth] / 2 - 10, offset = Math.max(-room, Math.min(room, (next[across] - box[across]) / 5));
    return { ...box, [along]: box[along] + (sign * box[length]) / 2, [across]: box[across] + offset };
  };
  const points = [side(from, forwards, between[0]), ...between, side(to, -forwards, between.at(-1))];
  const text = ({ x, y }: Point) => `${x} ${y}`;
  return points.map((point, index) => {
    const last = points[index - 1];
    if (!last) return `M${text(point)}`;
    const middle = { [along]: (last[along] + point[along]) / 2 };
    return `C${text({ ...last, ...middle })} ${text({ ...point, ...middle })} ${text(point)}`;
  }).join("");
}
