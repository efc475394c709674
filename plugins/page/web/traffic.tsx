// The flows of a view on the map: between Namespaces, or between workloads.
import { useEffect, useRef, useState } from "preact/hooks";
import { type Answer, type Item, type Query, href, request, url, useAnswer } from "./api";
import { type Endpoint, type Flow, type List, type Verdict, FLOWS_OFF, FlowDetail, PERIODS, VERDICTS, Warnings, byVerdict, causeOf, countOf, isDenied, portOf, timeOf } from "./flows";
import { type Box, type Edge, Graph, edgeKey } from "./graph";
import { Notice } from "./parts";

type Total = { source: string; destination: string; dropped: boolean; count: number; audited?: number };
type Props = { item: Item; known: Item[]; query: Query };
type FlowEdge = Edge & { verdict: Verdict; cause?: string; flows: Flow[] };

const MAX_CARDS = 6, MAX_ADDRESSES = 4, MAX_DOMAINS = 10, DNS_PORT = 53;
const ELSEWHERE: Record<string, string> = { Address: "Other addresses", Node: "Nodes", Pod: "Other Namespaces", Service: "Other Services" };
const elsewhere = (kind: string): Box => ({ id: kind, kind, name: ELSEWHERE[kind]!, note: { Address: "outside, or former Pods", Node: "host network" }[kind] ?? "hidden from you", outer: true });
/** A box that stands for many is drawn once for those that ask, and once for those that are asked. Else it would tie all edges into circles. */
const asSource = (box: Box): Box => (Object.hasOwn(ELSEWHERE, box.id) ? { ...box, id: `from-${box.id}` } : box);

/** The choices that stay from map to map. */
const choicesOf = ({ since, dns }: Query): Query => ({ since, dns });
const hidesDns = (query: Query) => query.dns === "hidden";
const isAllowedDns = (flow: Flow) => !isDenied(flow) && [flow.port, flow.servicePort].includes(DNS_PORT);
const totalsUrl = ({ since = "900" }: Query, port?: number) => url("flows", "totals", { since, local: "false", port: port?.toString() });
const allowedOf = (total: Total) => (total.dropped ? 0 : total.count - (total.audited ?? 0));

export const useTotals = (wanted: boolean, query: Query) => useAnswer<List<Total>>(wanted ? totalsUrl(query) : undefined, true);

/** `totals`, and the part of them that is DNS if that is to be hidden. It is asked for afterwards, so it is never the smaller one. */
function useWithDns(totals: Total[] | undefined, query: Query): { totals?: Total[]; dns: Total[] } {
  const [both, setBoth] = useState<{ totals?: Total[]; dns: Total[] }>({ dns: [] });
  const order = useRef({ asked: 0, shown: 0 }).current;
  useEffect(() => {
    const number = ++order.asked;
    const show = (dns: Total[]) => {
      if (number < order.shown) return; // a later answer has overtaken it
      order.shown = number;
      setBoth({ totals, dns });
    };
    if (!totals || !hidesDns(query)) return show([]);
    request(totalsUrl(query, DNS_PORT)).then((response) => response.json()).then((list: List<Total>) => show(list.items), () => show([]));
  }, [totals, hidesDns(query)]);
  return hidesDns(query) ? both : { totals, dns: [] };
}

export function ClusterTraffic({ item, known, query, answer }: Props & { answer: Answer<List<Total>> }) {
  const { totals, dns } = useWithDns(answer.data?.items, query), choices = choicesOf(query);
  const byId = new Map(known.map((one) => [one.id, one]));
  const dropping = new Set(totals?.filter((one) => one.dropped && one.source === one.destination).map((one) => one.source));
  const box = (name: string, id = `namespace/${name}`): Box =>
    Object.hasOwn(ELSEWHERE, name) ? elsewhere(name) : { id, kind: "Namespace", name, href: href(id, choices), problem: dropping.has(name) ? "drops inside" : "", ...byId.get(id) };
  const lookups = new Map(dns.filter((one) => !one.dropped).map((one) => [`${one.source} ${one.destination}`, allowedOf(one)]));
  const edges: FlowEdge[] = [];
  for (const total of totals ?? []) {
    const from = asSource(box(total.source)), to = box(total.destination);
    const allowed = allowedOf(total) - (lookups.get(`${total.source} ${total.destination}`) ?? 0);
    const counts: [Verdict, number][] = total.dropped ? [["dropped", total.count]] : [["audited", total.audited ?? 0], ["allowed", allowed]];
    for (const [verdict, count] of counts) {
      if (count > 0) edges.push({ from, to, verdict, label: countOf({ verdict, count }, "compact"), href: from.href ?? to.href ?? href("flows"), flows: [] });
    }
  }
  return <Traffic {...{ item, query, answer }} edges={edges.sort(byVerdict)} loaded={!!totals} />;
}

export function WorkloadTraffic({ item, known, query }: Props) {
  const namespace = item.namespace ?? item.name, pod = item.namespace && item.name, choices = choicesOf(query);
  const resource = item.kind === "Pod" ? "flows" : "connections";
  const answer = useAnswer<List<Flow>>(url("flows", resource, { namespace, pod, since: query.since ?? "900", local: "false" }), true);
  const wanted = answer.data?.items.filter((flow) => !(hidesDns(query) && isAllowedDns(flow))) ?? [];
  const flows = wanted.sort((a, b) => byVerdict(a, b) || +isAllowedDns(a) - +isAllowedDns(b) || b.count - a.count);
  const byId = new Map([item, ...known].map((one) => [one.id, one]));
  const outside = flows.flatMap((flow) => [flow.source, flow.destination]).filter((end) => end.kind === "Address");
  const addresses = new Set(outside.filter((end) => !end.domain).map((end) => end.address));
  const domains = [...new Set(outside.map((end) => end.domain).filter(Boolean))].slice(0, MAX_DOMAINS);
  const box = (end: Endpoint): Box => {
    if (end.domain) return domains.includes(end.domain) ? { ...elsewhere(end.kind), id: `domain/${end.domain}`, name: end.domain, note: "domain" } : elsewhere(end.kind);
    if (end.kind === "Address" && addresses.size <= MAX_ADDRESSES) return { ...elsewhere(end.kind), id: end.address, name: end.address, note: "address" };
    if (!end.namespace) return elsewhere(end.kind);
    const grouped = end.workload && item.id !== `pod/${end.namespace}/${end.name}`, outer = end.namespace !== namespace;
    const kind = grouped ? "Workload" : end.kind, name = grouped ? end.workload! : end.name!;
    const id = `${kind.toLowerCase()}/${end.namespace}/${name}`;
    const named = { id, kind, name, outer, note: outer ? end.namespace : "", href: href(id, choices), ...byId.get(id) };
    return kind === "Service" && !outer ? { ...named, note: kind } : named; // it often has the name of its workload
  };
  const edges = new Map<string, FlowEdge>();
  for (const flow of flows) {
    const fresh = { from: asSource(box(flow.source)), to: box(flow.destination), verdict: flow.verdict }, key = edgeKey(fresh);
    if (!edges.has(key)) edges.set(key, { ...fresh, cause: causeOf(flow), href: href(item.id, { ...choices, flow: key }), flows: [] });
    edges.get(key)!.flows.push(flow);
  }
  for (const edge of edges.values()) {
    const ports = [...new Set(edge.flows.map(portOf))].sort();
    edge.label = ports.length > 2 ? `${ports.length} ports` : ports.join(", ");
    if (edge.flows.some((flow) => flow.verdict === "allowed")) edge.verdict = "allowed"; // though others were only sent
  }
  return <Traffic {...{ item, query, answer }} edges={[...edges.values()]} loaded={!!answer.data} filter={{ namespace, pod }} />;
}

const lastSeen = (flows: Flow[]) => (flows.length ? ` · last at ${timeOf(flows.reduce((a, b) => (a.time > b.time ? a : b)))}` : "");

function Denied({ title, edges }: { title: string; edges: FlowEdge[] }) {
  return (
    <>
      <h2>{title}</h2>
      {edges.toSorted((a, b) => edgeKey(a).localeCompare(edgeKey(b))).map((edge) => (
        <a key={edgeKey(edge)} class={`card ${VERDICTS[edge.verdict].tone}`} href={edge.href}>
          <span>
            {edge.from.id === edge.to.id ? `Within ${edge.to.name}` : `${edge.from.name} → ${edge.to.name}`}{" "}
            <small>{edge.label}{edge.cause && ` · ${edge.cause}`}{lastSeen(edge.flows)}</small>
          </span>
        </a>
      ))}
    </>
  );
}

function Traffic(props: { item: Item; query: Query; answer: Answer<List<unknown>>; edges: FlowEdge[]; loaded: boolean; filter?: Query }) {
  const { item, query, answer, edges, loaded, filter } = props, { flow, since } = query;
  if (answer.off) return <Notice>{FLOWS_OFF}</Notice>;
  const choose = (choice: Query) => (location.hash = href(item.id, { ...choicesOf(query), ...choice }));
  const chosen = edges.find((edge) => edgeKey(edge) === flow);
  const drops = edges.filter((edge) => edge.verdict === "dropped"), audited = edges.filter((edge) => edge.verdict === "audited");
  const shownAudited = audited.slice(0, Math.max(MAX_CARDS / 2, MAX_CARDS - drops.length));
  const shownDrops = drops.slice(0, MAX_CARDS - shownAudited.length);
  const more = drops.length + audited.length - shownDrops.length - shownAudited.length;
  const empty = `No new connections${filter ? "" : " between Namespaces"} in this period${hidesDns(query) ? ", apart from DNS" : ""}.`;
  const dnsOption = (
    <label title="DNS that is dropped stays on the map">
      <input type="checkbox" checked={hidesDns(query)} onInput={(event) => choose({ dns: event.currentTarget.checked ? "hidden" : "" })} />
      Hide DNS
    </label>
  );
  return (
    <>
      <Warnings answer={answer} />
      <div class="split">
        <Graph edges={edges} empty={answer.error ?? (loaded ? empty : "Loading…")} options={dnsOption} />
        <div class="panel stack">
          {chosen ? chosen.flows.slice(0, 3).map((one, index) => <FlowDetail key={`${flow}${index}`} flow={one} focus={!index} />) : (
            <>
              <label>
                Flows of the last
                <select value={since ?? "900"} onInput={(event) => choose({ since: event.currentTarget.value })}>
                  {Object.entries(PERIODS).map(([seconds, text]) => <option value={seconds}>{text}</option>)}
                </select>
              </label>
              <Denied title="Dropped" edges={shownDrops} />
              {loaded && !drops.length && <Notice tone="good">No drops were seen.</Notice>}
              {audited.length > 0 && <Denied title="Would be dropped" edges={shownAudited} />}
            </>
          )}
          <p class="row">
            {chosen && <a href={href(item.id, choicesOf(query))}>Close</a>}
            <a href={href("flows", { ...filter, since })}>All flows{more > 0 && `, with ${more} more of these`}</a>
          </p>
        </div>
      </div>
    </>
  );
}
