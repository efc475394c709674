// Draws boxes and the edges between them.
import type { ComponentChildren } from "preact";
import type { Item } from "./api";
import { type Verdict, VERDICTS, isDenied } from "./flows";
import type { Point, Size } from "./layout";
import { Icon } from "./parts";
import { Viewport } from "./viewport";

export type Box = Item & { href?: string; outer?: boolean };
export type Edge = { from: Box; to: Box; label?: string; verdict?: Verdict; href?: string };

const MAX_BOXES = 24, MAX_EDGES = 50; // more cannot be read
const HEIGHT = 48, PADDING = 9, ICON = 18, PILL_HEIGHT = 20, MAX_LETTERS = 24;
const MARKED: Verdict[] = ["dropped", "audited", "sent"];

const ruler = document.createElement("canvas").getContext("2d")!;
function textWidth(text: string, font: string): number {
  ruler.font = `${font} ${getComputedStyle(document.body).fontFamily}`;
  return Math.ceil(ruler.measureText(text).width);
}

const cut = (text = "") => (text.length > MAX_LETTERS ? `${text.slice(0, MAX_LETTERS - 1)}…` : text);
const noteOf = (box: Box) => cut(box.problem || box.note || box.kind);
const widthOf = (box: Box) => 2 * PADDING + Math.max(textWidth(cut(box.name), "600 14px"), ICON + 4 + textWidth(noteOf(box), "12px"));
const labelOf = ({ label, verdict }: Edge) => [verdict && VERDICTS[verdict].sign, label].filter(Boolean).join(" ");
const pillOf = (edge: Edge) => (edge.label ? 12 + textWidth(labelOf(edge).replace(/\d/g, "0"), "12px") : 60); // counts do not move boxes
const toneOf = (verdict?: Verdict) => (verdict && MARKED.includes(verdict) ? VERDICTS[verdict].tone : "");
export const edgeKey = (edge: Edge) => `${edge.from.id} ${edge.to.id}${isDenied(edge) ? ` ${edge.verdict}` : ""}`;

/** The first of `edges` that fit, in an order that does not change with their counts. */
function fitting(edges: Edge[]): [Box[], Edge[]] {
  const boxes = new Map<string, Box>(), kept: Edge[] = [];
  for (const edge of edges) {
    const ends = [edge.from, edge.to];
    if (kept.length >= MAX_EDGES || boxes.size + ends.filter((end) => !boxes.has(end.id)).length > MAX_BOXES) continue;
    ends.forEach((end) => boxes.set(end.id, end));
    kept.push(edge);
  }
  return [[...boxes.values()].sort((a, b) => a.id.localeCompare(b.id)), kept.sort((a, b) => edgeKey(a).localeCompare(edgeKey(b)))];
}

type Placed = { edge: Edge; at: Point & { path: string } };

const Line = ({ edge: { verdict }, at }: Placed) => (
  <path class={`line ${toneOf(verdict)}`} d={at.path} marker-end={verdict && `url(#arrow${toneOf(verdict)})`} />
);

/** While it is pointed at, its line stands out. */
function Label({ edge, at: { x, y, path } }: Placed) {
  const width = pillOf(edge);
  return edge.verdict && (
    <g class={toneOf(edge.verdict)}>
      <path class="line highlight" d={path} />
      <a href={edge.href} aria-label={`${edge.from.name} to ${edge.to.name}, ${VERDICTS[edge.verdict].words}: ${edge.label}`}>
        <rect class="pill" x={x - width / 2} y={y - PILL_HEIGHT / 2} width={width} height={PILL_HEIGHT} rx={PILL_HEIGHT / 2} />
        <text class="note" x={x} y={y + 4} text-anchor="middle">{labelOf(edge)}</text>
      </a>
    </g>
  );
}

function DrawnBox({ box, at: { x, y, width } }: { box: Box; at: Point & Size }) {
  const left = x - width / 2;
  return (
    <a href={box.href} class={box.problem ? "warn" : box.outer ? "outer" : ""}>
      <title>{[`${box.kind} ${box.name}`, box.problem].filter(Boolean).join(": ")}</title>
      <rect class="box" x={left} y={y - HEIGHT / 2} width={width} height={HEIGHT} rx="9" />
      <text x={left + PADDING} y={y - 5}>{cut(box.name)}</text>
      <Icon kind={box.kind} x={left + PADDING} y={y + 1} size={ICON} />
      <text class="note" x={left + PADDING + ICON + 4} y={y + 14}>{noteOf(box)}</text>
    </a>
  );
}

/** `edges` come by importance. `options` are controls that choose what is drawn. */
export function Graph({ edges: given, empty, options }: { edges: Edge[]; empty: string; options?: ComponentChildren }) {
  const all = given.filter((edge) => edge.from.id !== edge.to.id), [boxes, edges] = fitting(all);
  if (!edges.length) return <div class="panel map empty"><div class="tools"><span class="legend" />{options}</div><p class="muted">{empty}</p></div>;
  const shapes = {
    boxes: boxes.map((box) => ({ id: box.id, width: widthOf(box), height: HEIGHT })),
    edges: edges.map((edge) => ({ key: edgeKey(edge), from: edge.from.id, to: edge.to.id, width: pillOf(edge), height: PILL_HEIGHT })),
  };
  const marks = MARKED.filter((verdict) => edges.some((edge) => edge.verdict === verdict)).map((verdict) => VERDICTS[verdict]);
  const legend = (
    <span class="legend">
      {marks.map(({ tone, sign, words }) => <span class={`badge ${tone}`}>{sign} {words}</span>)}
      {edges.length < all.length && <small>{edges.length} of {all.length} links are drawn. Open an item to see its own.</small>}
    </span>
  );
  return (
    <Viewport shapes={shapes} tools={<>{legend}{options}</>}>
      {(placed) => (
        <>
          {["", ...MARKED.map(toneOf)].map((tone) => (
            <marker id={`arrow${tone}`} class={tone} markerUnits="userSpaceOnUse" markerWidth="9" markerHeight="10" refX="8" refY="5" orient="auto">
              <path d="M0 0l9 5-9 5z" />
            </marker>
          ))}
          {edges.map((edge) => <Line key={edgeKey(edge)} edge={edge} at={placed.edges.get(edgeKey(edge))!} />)}
          {edges.map((edge) => <Label key={edgeKey(edge)} edge={edge} at={placed.edges.get(edgeKey(edge))!} />)}
          {boxes.map((box) => <DrawnBox key={box.id} box={box} at={placed.boxes.get(box.id)!} />)}
        </>
      )}
    </Viewport>
  );
}
