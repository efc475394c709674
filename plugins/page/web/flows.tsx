// Flows as a table, and one flow with the rule that decided.
import { useEffect, useRef } from "preact/hooks";
import { type Answer, type Query, href, url, useAnswer } from "./api";
import { Facts, Form, Link, Notice, Pending, Select, Table, Title, fullName } from "./parts";

export type Endpoint = { kind: string; address: string; namespace?: string; name?: string; workload?: string; domain?: string };
type Rule = { kind: string; direction: string; action: string; namespace?: string; name?: string; field?: string; isolation?: boolean; match?: string; domain?: string };
export type Verdict = keyof typeof VERDICTS;
export type Flow = {
  time: number;
  count: number;
  source: Endpoint;
  destination: Endpoint;
  protocol: string;
  port: number;
  verdict: Verdict;
  reason?: string;
  rules?: Rule[];
  service?: Endpoint;
  servicePort?: number;
  addresses?: string[];
};
export type List<T> = { items: T[]; omitted: number; warnings: string[] };

export const FLOWS_OFF = "Turn on the plugin flows to see who talks to whom. If it is on, kubectl ko status says why it is down.";
export const PERIODS = { 900: "15 minutes", 60: "minute", 3600: "hour", 86400: "day" };
export const VERDICTS = {
  allowed: { words: "allowed", tone: "good", sign: "" },
  dropped: { words: "dropped", tone: "bad", sign: "×" },
  audited: { words: "would be dropped", tone: "audit", sign: "!" },
  sent: { words: "sent", tone: "warn", sign: "?" },
} as const;
const VERDICT_OPTIONS = { "": "any", ...Object.fromEntries(Object.entries(VERDICTS).map(([verdict, { words }]) => [verdict, words])) };
const REASONS: Record<string, string> = {
  "policy": "A rule that has changed since then dropped it.",
  "port security": "The packet has an address that its port may not use.",
  "no endpoints": "The Service has no ready endpoint.",
  "no route": "The Vpc has no route to the destination.",
  "invalid connection state": "It belongs to no known connection. Request and reply may take different paths.",
};

export const isDenied = ({ verdict }: { verdict?: Verdict }) => verdict === "dropped" || verdict === "audited";
const urgency = ({ verdict }: { verdict: Verdict }) => ["audited", "dropped"].indexOf(verdict);
/** Drops first, then what would be dropped. */
export const byVerdict = (a: { verdict: Verdict }, b: { verdict: Verdict }) => urgency(b) - urgency(a);

/** With its unit. Each dropped packet counts, so one attempt to connect is often several. */
export function countOf({ verdict, count }: { verdict: Verdict; count: number }, notation: "standard" | "compact" = "standard"): string {
  const unit = verdict === "dropped" ? "packet" : "connection";
  return `${count.toLocaleString("en", { notation })} ${unit}${count === 1 ? "" : "s"}`;
}

const nameOf = (end: Endpoint) => fullName(end) || end.domain || end.address;
const viewOf = (object: Endpoint | Rule) =>
  object.name && /^(Pod|Service|Node|NetworkPolicy|Subnet|Vpc)$/.test(object.kind) ? `${object.kind.toLowerCase()}/${fullName(object)}` : undefined;
export const portOf = (flow: Flow) => (flow.port ? `${flow.port}/${flow.protocol}` : flow.protocol);
export const timeOf = (flow: Flow) => new Date(1000 * flow.time).toLocaleTimeString([], { hourCycle: "h23" });
const deciding = (flow: Flow) => flow.rules?.filter((rule) => (rule.action === "allow") !== isDenied(flow)) ?? [];
export const causeOf = (flow: Flow) => deciding(flow).map((rule) => `${rule.kind} ${fullName(rule)}`).join(", ") || flow.reason;
const keyOf = (flow: Flow) => [nameOf(flow.source), nameOf(flow.destination), flow.destination.domain ?? flow.destination.address, portOf(flow), flow.verdict, isDenied(flow) ? causeOf(flow) : ""].join(" ");

function ruleText(rule: Rule, verdict: Verdict): string {
  const end = rule.direction === "ingress" ? "destination" : "source", by = rule.domain ?? rule.field;
  const isolation = `the ${end}, and no ${rule.direction} rule allows this connection.`, where = by ? ` by ${by}` : "";
  if (verdict !== "audited") return rule.isolation ? `isolates ${isolation}` : `${rule.action}s it${where}.`;
  return `is in audit mode. Once enforced, it would ${rule.isolation ? `isolate ${isolation}` : `${rule.action} it${where}.`}`;
}

export const Warnings = ({ answer }: { answer: Answer<List<unknown>> }) => (
  <>{answer.data?.warnings.map((warning) => <Notice tone="warn">Flows: {warning}.</Notice>)}</>
);

/** It takes the focus, because the link that opens it is far away. */
export function FlowDetail({ flow, focus = true }: { flow: Flow; focus?: boolean }) {
  const { source, destination, service } = flow, rules = deciding(flow), heading = useRef<HTMLHeadingElement>(null);
  const [from, receiver] = [source, destination].map((end) => (end.kind !== "Node" && viewOf(end)) || end.address);
  const to = destination.domain ? `${destination.domain}=${destination.address}` : receiver;
  const otherwise = { allowed: "No policy restricts it.", sent: "It left its sender, but its arrival was not seen.", dropped: flow.reason, audited: "It passed, but a policy in audit mode would drop it." };
  const { words, tone } = VERDICTS[flow.verdict];
  useEffect(() => void (focus && heading.current?.focus()), []);
  return (
    <div class="stack">
      <h2 ref={heading} tabindex={-1}>
        {source.workload ?? nameOf(source)} → {destination.workload ?? nameOf(destination)} <span class={`badge ${tone}`}>{words}</span>
      </h2>
      {rules.map((rule) => [
        <Notice tone={tone}>
          {rule.kind} <Link id={viewOf(rule)}>{fullName(rule)}</Link> {ruleText(rule, flow.verdict)}
        </Notice>,
        rule.match && <div><small>The rule in OVN</small><pre>{rule.action} if {rule.match}</pre></div>,
      ])}
      {!rules.length && <Notice tone={tone}>{REASONS[flow.reason ?? ""] ?? otherwise[flow.verdict]}</Notice>}
      <Facts facts={[
        ["From", nameOf(source), viewOf(source)],
        ["To", nameOf(destination), viewOf(destination)],
        [flow.addresses ? "Addresses" : "Address", destination.domain ? (flow.addresses ?? [destination.address]).join(", ") : ""],
        ["Port", portOf(flow)],
        ["Service", service ? `${nameOf(service)}:${flow.servicePort}` : "", service && viewOf(service)],
        ["Seen", `${countOf(flow)}, ${flow.count > 1 ? "last " : ""}at ${timeOf(flow)}`],
      ]} />
      {(flow.port > 0 || flow.protocol === "icmp") && (
        <p><a class="button primary" href={href("why", { from, to, protocol: flow.protocol, port: `${flow.port || ""}` })}>Trace it</a></p>
      )}
    </div>
  );
}

export function Flows({ query }: { query: Query }) {
  const { namespace, pod, verdict, port, since = "900" } = query;
  const address = url("flows", "flows", { namespace, pod, verdict, port, since, local: "false", limit: "200" });
  const answer = useAnswer<List<Flow>>(address, true);
  // By name, so that no row moves away under the pointer.
  const flows = answer.data?.items.toSorted((a, b) => byVerdict(a, b) || keyOf(a).localeCompare(keyOf(b))) ?? [];
  const chosen = useRef<Flow | undefined>(undefined);
  chosen.current = [...flows, chosen.current].find((flow) => flow && keyOf(flow) === query.flow);
  return (
    <>
      <Title title="Flows" note="New connections and dropped packets, as the nodes see them" />
      <Form path="flows" key={address}>
        <label>Namespace<input name="namespace" defaultValue={namespace} /></label>
        <label>Pod, workload or Service<input name="pod" defaultValue={pod} /></label>
        <label>Port<input name="port" type="number" min="1" max="65535" defaultValue={port} /></label>
        <Select label="Verdict" name="verdict" value={verdict} options={VERDICT_OPTIONS} />
        <Select label="In the last" name="since" value={since} options={PERIODS} />
        <button class="primary">Filter</button>
      </Form>
      {answer.off ? <Notice>{FLOWS_OFF}</Notice> : <Pending answer={answer} />}
      <Warnings answer={answer} />
      {answer.data && (
        <div class={chosen.current && "split"}>
          <div class="panel stack">
            {answer.data.omitted > 0 && <small>These are the latest. Filter to see the {answer.data.omitted.toLocaleString()} others.</small>}
            {!flows.length ? <p>No such flows were seen.</p> : (
              <Table head={["Verdict", "From", "To", "Port", "Decided by", "Count", "Last seen"]}>
                {flows.map((flow) => (
                  <tr key={keyOf(flow) + flow.source.address}>
                    <td><a class={`badge ${VERDICTS[flow.verdict].tone}`} href={href("flows", { ...query, flow: keyOf(flow) })}>{VERDICTS[flow.verdict].words}</a></td>
                    {[flow.source, flow.destination].map((end) => <td><Link id={viewOf(end)}>{nameOf(end)}</Link></td>)}
                    {[portOf(flow) + (flow.source.address.includes(":") ? " (IPv6)" : ""), causeOf(flow), countOf(flow), timeOf(flow)].map((text) => <td>{text}</td>)}
                  </tr>
                ))}
              </Table>
            )}
          </div>
          {chosen.current && <div class="panel"><FlowDetail key={query.flow} flow={chosen.current} /></div>}
        </div>
      )}
    </>
  );
}
