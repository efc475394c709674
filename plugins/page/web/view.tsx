// One view of the map: the cluster, its topology, or an object.
import { useState } from "preact/hooks";
import { type Item, type Query, href, url, useAnswer } from "./api";
import { Graph } from "./graph";
import { Facts, Icon, Link, Notice, Pending, Title, fullName } from "./parts";
import { ClusterTraffic, WorkloadTraffic, useTotals } from "./traffic";
import { END_KINDS, Explanation } from "./why";

type Section = { title: string; items: Item[]; total: number };
type Shown = { item: Item; facts: [string, string, string][]; sections: Section[]; map: Item[]; links: [string, string][]; manifest: string };

const FIRST_CARDS = 20;

function Cards({ section: { title, items, total }, namespace }: { section: Section; namespace?: string }) {
  const [all, showAll] = useState(false);
  return (
    <section class="stack" aria-label={title}>
      <h2>{title} <span class="muted">{total.toLocaleString()}</span></h2>
      <ul class="cards">
        {items.slice(0, all ? undefined : FIRST_CARDS).map((item) => (
          <li key={item.id}>
            <a class={item.problem ? "card warn" : "card"} href={href(item.id)}>
              <Icon kind={item.kind} />
              <span>{item.namespace === namespace ? item.name : fullName(item)} <small>{item.problem || item.note}</small></span>
            </a>
          </li>
        ))}
      </ul>
      {all && total > items.length && <small>The search finds the other {(total - items.length).toLocaleString()}.</small>}
      {total > FIRST_CARDS && <p><button onClick={() => showAll(!all)}>Show {all ? "fewer" : "more"}</button></p>}
    </section>
  );
}

export function View({ id, query }: { id: string; query: Query }) {
  const answer = useAnswer<Shown>(url("page", "views", { id }), true), totals = useTotals(!id, query);
  if (!answer.data) return <><Title title={id.split("/").at(-1) || "Cluster"} /><Pending answer={answer} /></>;
  const { item, facts, sections, map, links, manifest } = answer.data;
  const traffic = { item, query, known: sections.flatMap((section) => section.items) };
  const boxes = new Map(map.map((one) => [one.id, { ...one, href: href(one.id) }]));
  const explainable = !["Cluster", "Network", "Namespace", "Workload"].includes(item.kind);
  const explained = explainable && !!(query.explain || (item.kind === "Pod" && item.problem));
  const where = item.namespace && <> in <Link id={`namespace/${item.namespace}`}>{item.namespace}</Link></>;
  return (
    <>
      <div class="row">
        <Title title={item.name} note={id.includes("/") ? <>{item.kind}{where}{item.note && ` · ${item.note}`}</> : item.note} />
        {END_KINDS.includes(item.kind) && item.kind !== "Service" && <a class="button" href={href("why", { from: id })}>Trace from here</a>}
        {END_KINDS.includes(item.kind) && <a class="button" href={href("why", { to: id })}>Trace to here</a>}
        {manifest && <a class="button" href={href("what-if", { id })}>Try a change</a>}
        {explainable && !explained && <a class="button" href={href(id, { explain: "true" })}>Explain</a>}
      </div>
      {explained ? <Explanation key={item.problem} id={id} /> : explainable && item.problem && <Notice tone="warn">{item.problem}</Notice>}
      {(facts.length > 0 || manifest) && <div class="panel stack">{facts.length > 0 && <Facts facts={facts} />}{manifest && <pre>{manifest}</pre>}</div>}
      {!id && <ClusterTraffic {...traffic} answer={totals} />}
      {["Namespace", "Workload", "Pod", "Service"].includes(item.kind) && item.note && <WorkloadTraffic {...traffic} />}
      {links.length > 0 && <Graph edges={links.map(([from, to]) => ({ from: boxes.get(from)!, to: boxes.get(to)! }))} empty="" />}
      {sections.map((section) => <Cards key={section.title} section={section} namespace={item.kind === "Namespace" ? item.name : item.namespace} />)}
    </>
  );
}
