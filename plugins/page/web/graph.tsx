// Draws boxes and the edges between them, from left to right.
import dagre from "@dagrejs/dagre";
import { useMemo } from "preact/hooks";
import type { Item } from "./api";
import { Icon } from "./parts";

export type Box = Item & { href?: string; outer?: boolean };
export type Edge = { from: Box; to: Box; label?: string; dropped?: boolean; sent?: boolean; href?: string };
type Point = { x: number; y: number };

const MAX_BOXES = 24, MAX_EDGES = 40; // more cannot be read
const HEIGHT = 54, LETTER = 8.2, MAX_LETTERS = 24;

const cut = (text = "") => (text.length > MAX_LETTERS ? `${text.slice(0, MAX_LETTERS - 1)}…` : text);
const noteOf = (box: Box) => cut(box.problem || box.note || box.kind);
const widthOf = (box: Box) => 68 + LETTER * Math.max(7, cut(box.name).length, 0.85 * noteOf(box).length);
const pillOf = (edge: Edge) => (edge.label ? 18 + 0.9 * LETTER * edge.label.length : 0);
export const edgeKey = (edge: Edge) => `${edge.from.id} ${edge.to.id}${edge.dropped ? " dropped" : ""}`;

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

function layout(boxes: Box[], edges: Edge[]) {
  const graph = new dagre.graphlib.Graph({ multigraph: true });
  graph.setGraph({ rankdir: "LR", nodesep: 30, edgesep: 16, ranksep: 90, marginx: 10, marginy: 10 });
  for (const box of boxes) graph.setNode(box.id, { width: widthOf(box), height: HEIGHT });
  for (const edge of edges) graph.setEdge(edge.from.id, edge.to.id, { width: pillOf(edge) || 1, height: 24, labelpos: "c" }, edgeKey(edge));
  dagre.layout(graph);
  return graph;
}

/** From the side of one box to the side of the other, level at each point between. */
function curve(from: Point & { width: number }, to: Point & { width: number }, between: Point[]): string {
  const direction = Math.sign(to.x - from.x);
  const side = (box: typeof from, sign: number, next: Point = box) => ({
    x: box.x + (sign * box.width) / 2,
    y: box.y + Math.max(-18, Math.min(18, (next.y - box.y) / 4)),
  });
  const points = [side(from, direction, between[0]), ...between, side(to, -direction, between.at(-1))];
  return points.map(({ x, y }, index) => {
    const last = points[index - 1];
    return last ? `C${(last.x + x) / 2} ${last.y} ${(last.x + x) / 2} ${y} ${x} ${y}` : `M${x} ${y}`;
  }).join("");
}

/** `edges` come by importance. */
export function Graph({ edges: given, empty }: { edges: Edge[]; empty: string }) {
  const all = given.filter((edge) => edge.from.id !== edge.to.id), [boxes, edges] = fitting(all);
  const graph = useMemo(() => layout(boxes, edges), [JSON.stringify([boxes.map(widthOf), edges.map(edgeKey), edges.map(pillOf)])]);
  if (!edges.length) return <div class="panel map"><p class="muted">{empty}</p></div>;
  const { width, height } = graph.graph();
  return (
    <div class="panel map">
      {edges.length < all.length && <small>{edges.length} of {all.length} links are drawn. Open an item to see its own.</small>}
      <svg viewBox={`0 0 ${width} ${height}`} style={{ maxWidth: `${Math.max(0.75, Math.min(1.1, 560 / height)) * width}px`, minWidth: `${0.7 * width}px` }} role="group" aria-label="Map">
        {["", "warn", "bad"].map((tone) => (
          <marker id={`arrow${tone}`} class={tone} markerUnits="userSpaceOnUse" markerWidth="9" markerHeight="10" refX="8" refY="5" orient="auto">
            <path d="M0 0l9 5-9 5z" />
          </marker>
        ))}
        {edges.map((edge) => {
          const { x, y, points } = graph.edge(edge.from.id, edge.to.id, edgeKey(edge)), tone = edge.dropped ? "bad" : edge.sent ? "warn" : "";
          const path = curve(graph.node(edge.from.id), graph.node(edge.to.id), points.slice(1, -1));
          return (
            <g key={edgeKey(edge)} class={tone}>
              <path class="line" d={path} marker-end={edge.label && `url(#arrow${tone})`} />
              {edge.label && (
                <a href={edge.href} aria-label={`${edge.from.name} to ${edge.to.name}, ${edge.dropped ? "dropped" : edge.sent ? "sent" : "allowed"}: ${edge.label}`}>
                  <rect class="pill" x={x - pillOf(edge) / 2} y={y - 12} width={pillOf(edge)} height="24" rx="12" />
                  <text class="note" x={x} y={y + 4} text-anchor="middle">{edge.label}</text>
                </a>
              )}
            </g>
          );
        })}
        {boxes.map((box) => {
          const { x, y, width } = graph.node(box.id), left = x - width / 2;
          return (
            <a key={box.id} href={box.href} class={box.problem ? "warn" : box.outer ? "outer" : ""}>
              <title>{[`${box.kind} ${box.name}`, box.problem].filter(Boolean).join(": ")}</title>
              <rect class="box" x={left} y={y - HEIGHT / 2} width={width} height={HEIGHT} rx="11" />
              <Icon kind={box.kind} x={left + 11} y={y - 16} />
              <text x={left + 53} y={y - 3}>{cut(box.name)}</text>
              <text class="note" x={left + 53} y={y + 14}>{noteOf(box)}</text>
            </a>
          );
        })}
      </svg>
    </div>
  );
}
