// The flows of a view on the map: between Namespaces, or between workloads.
import { type Answer, type Item, type Query, href, url, useAnswer } from "./api";
import { type Endpoint, type Flow, type List, FLOWS_OFF, FlowDetail, PERIODS, Warnings, causeOf, portOf } from "./flows";
import { type Box, type Edge, Graph, edgeKey } from "./graph";
import { Notice } from "./parts";

type Total = { source: string; destination: string; dropped: boolean; count: number };
type Props = { item: Item; known: Item[]; query: Query };
type FlowEdge = Edge & { cause?: string; flows: Flow[] };

const MAX_DROPS = 6, MAX_ADDRESSES = 4;
const ELSEWHERE: Record<string, string> = { Address: "Other addresses", Node: "Nodes", Pod: "Other Namespaces", Service: "Other Services" };
const elsewhere = (kind: string): Box => ({ id: kind, kind, name: ELSEWHERE[kind]!, note: { Address: "outside, or former Pods", Node: "host network" }[kind] ?? "hidden from you", outer: true });
const compact = new Intl.NumberFormat("en", { notation: "compact" });

export const useTotals = (wanted: boolean, { since = "900" }: Query) =>
  useAnswer<List<Total>>(wanted ? url("flows", "totals", { since, local: "false" }) : undefined, true);

export function ClusterTraffic({ item, known, query, answer }: Props & { answer: Answer<List<Total>> }) {
  const byId = new Map(known.map((one) => [one.id, one]));
  const dropping = new Set(answer.data?.items.filter((one) => one.dropped && one.source === one.destination).map((one) => one.source));
  const box = (name: string, id = `namespace/${name}`): Box =>
    Object.hasOwn(ELSEWHERE, name) ? elsewhere(name) : { id, kind: "Namespace", name, href: href(id), problem: dropping.has(name) ? "drops inside" : "", ...byId.get(id) };
  const edges = (answer.data?.items ?? []).map(({ source, destination, dropped, count }) => {
    const from = box(source), to = box(destination), label = `${compact.format(count)} ${dropped ? "dropped" : "allowed"}`;
    return { from, to, dropped, label, href: from.href ?? to.href ?? href("flows"), flows: [] };
  });
  return <Traffic {...{ item, query, answer, edges }} />;
}

export function WorkloadTraffic({ item, known, query }: Props) {
  const namespace = item.namespace ?? item.name, pod = item.namespace && item.name, since = query.since;
  const resource = item.kind === "Pod" ? "flows" : "connections";
  const answer = useAnswer<List<Flow>>(url("flows", resource, { namespace, pod, since: since ?? "900", local: "false" }), true);
  const flows = answer.data?.items.toSorted((a, b) => +!a.reason - +!b.reason || b.count - a.count) ?? [];
  const byId = new Map([item, ...known].map((one) => [one.id, one]));
  const addresses = new Set(flows.flatMap((flow) => [flow.source, flow.destination]).filter((end) => end.kind === "Address").map((end) => end.address));
  const box = (end: Endpoint): Box => {
    if (end.kind === "Address" && addresses.size <= MAX_ADDRESSES) return { ...elsewhere(end.kind), id: end.address, name: end.address, note: "address" };
    if (!end.namespace) return elsewhere(end.kind);
    const grouped = end.workload && item.id !== `pod/${end.namespace}/${end.name}`, outer = end.namespace !== namespace;
    const kind = grouped ? "Workload" : end.kind, name = grouped ? end.workload! : end.name!;
    const id = `${kind.toLowerCase()}/${end.namespace}/${name}`;
    return { id, kind, name, outer, note: outer ? end.namespace : "", href: href(id, { since }), ...byId.get(id) };
  };
  const edges = new Map<string, FlowEdge>();
  for (const flow of flows) {
    const fresh = { from: box(flow.source), to: box(flow.destination), dropped: flow.verdict === "dropped" }, key = edgeKey(fresh);
    if (!edges.has(key)) edges.set(key, { ...fresh, cause: causeOf(flow), href: href(item.id, { since, flow: key }), flows: [] });
    edges.get(key)!.flows.push(flow);
  }
  for (const edge of edges.values()) {
    const ports = [...new Set(edge.flows.map(portOf))].sort();
    edge.sent = edge.flows.every((flow) => flow.verdict === "sent");
    edge.label = (edge.dropped ? "× " : edge.sent ? "? " : "") + (ports.length > 2 ? `${ports.length} ports` : ports.join(", "));
  }
  return <Traffic {...{ item, query, answer }} edges={[...edges.values()]} filter={{ namespace, pod }} />;
}

function Traffic(props: { item: Item; query: Query; answer: Answer<List<unknown>>; edges: FlowEdge[]; filter?: Query }) {
  const { item, answer, edges, filter, query: { flow, since } } = props;
  if (answer.off) return <Notice>{FLOWS_OFF}</Notice>;
  const chosen = edges.find((edge) => edgeKey(edge) === flow), drops = edges.filter((edge) => edge.dropped);
  const empty = `No new connections${filter ? "" : " between Namespaces"} in this period.`;
  return (
    <>
      <Warnings answer={answer} />
      <div class="split">
        <Graph edges={edges} empty={answer.error ?? (answer.data ? empty : "Loading…")} />
        <div class="panel stack">
          {chosen ? chosen.flows.slice(0, 3).map((one, index) => <FlowDetail key={`${flow}${index}`} flow={one} focus={!index} />) : (
            <>
              <label>
                Flows of the last
                <select value={since ?? "900"} onInput={(event) => (location.hash = href(item.id, { since: event.currentTarget.value }))}>
                  {Object.entries(PERIODS).map(([seconds, text]) => <option value={seconds}>{text}</option>)}
                </select>
              </label>
              <h2>Dropped</h2>
              {answer.data && !drops.length && <Notice tone="good">No drops were seen.</Notice>}
              {drops.slice(0, MAX_DROPS).sort((a, b) => edgeKey(a).localeCompare(edgeKey(b))).map((edge) => (
                <a key={edgeKey(edge)} class="card bad" href={edge.href}>
                  <span>
                    {edge.from.id === edge.to.id ? `Within ${edge.to.name}` : `${edge.from.name} → ${edge.to.name}`}{" "}
                    <small>{edge.label}{edge.cause && ` · ${edge.cause}`}</small>
                  </span>
                </a>
              ))}
            </>
          )}
          <p class="row">
            {chosen && <a href={href(item.id, { since })}>Close</a>}
            <a href={href("flows", { ...filter, since })}>All flows{drops.length > MAX_DROPS && `, with ${drops.length - MAX_DROPS} more drops`}</a>
          </p>
        </div>
      </div>
    </>
  );
}
