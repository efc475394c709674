// The answers of `trace` and `explain`.
import { useState } from "preact/hooks";
import { type Query, url, useAnswer } from "./api";
import { Form, Link, Notice, Pending, Picker, Select, Title, fullName } from "./parts";

type Cause = { object: string | null; plugin: string; table: string; detail?: string };
type Step = { stage?: string; place?: string; verdict?: string; note?: string; cause?: Cause | null; message?: string; dropped?: boolean };
type Trace = {
  trace: string;
  verdict: string;
  reason: string;
  first: string | null;
  steps: Step[];
  then: Step[] | null;
  reply: { steps: Step[] } | null;
  agree: boolean | null;
  needsRoute: string | null;
  seenSource: string | null;
  replySource: string | null;
  warnings: string[];
  assumed: string[];
};
type Report = { verdict: string; healthy: boolean; stages: { name: string; state: string; detail: string }[]; also: string[]; facts: string[] };

export const END_KINDS = ["Workload", "Pod", "Service", "Node"];
const KINDS = new Map(Object.entries({ networkpolicies: "NetworkPolicy", services: "Service", subnets: "Subnet", vpcs: "Vpc", nodes: "Node", pods: "Pod" }));

/** `name` is RESOURCE/NAMESPACE/NAME. */
export function ObjectName({ name, link = true }: { name: string; link?: boolean }) {
  const [resource = "", ...rest] = name.split("/"), kind = KINDS.get(resource.split(".")[0]!), path = rest.join("/");
  return kind ? <>{kind} <Link id={link && !path.includes("(") ? `${kind.toLowerCase()}/${path}` : ""}>{path}</Link></> : <>{name}</>;
}

const stops = (step: Step) => step.dropped || (step.verdict ?? "allowed") !== "allowed";

function Path({ title, steps }: { title: string; steps: Step[] }) {
  const tells = (step: Step) => step.cause || step.note || step.message || stops(step);
  const told = (step: Step) => steps.some((other) => tells(other) && other.stage === step.stage && other.place === step.place);
  const notable = steps.filter((step, index) => tells(step) || ((index === 0 || index === steps.length - 1) && !told(step)));
  const end = notable.findIndex(stops);
  return (
    <section class="panel" aria-label={title}>
      <h2>{title}</h2>
      {!steps.length && <p class="muted">There is none, because the request does not arrive.</p>}
      <ol class="steps">
        {notable.map((step, index) => (
          <li class={stops(step) ? "bad" : end < 0 || index < end ? "good" : ""}>
            {end >= 0 && index > end && step.stage && "If it got further: "}
            {step.message ?? <><b>{step.stage}: {step.verdict}</b>{step.cause?.object && <> by <ObjectName name={step.cause.object} /></>}</>}
            <small>{[step.place, step.note].filter(Boolean).join(" · ")}</small>
            {step.cause?.detail && <pre>{step.cause.detail}</pre>}
          </li>
        ))}
      </ol>
    </section>
  );
}

function Traced({ query }: { query: Query }) {
  const answer = useAnswer<Trace>(url("page", "traces", query)), trace = answer.data;
  if (!trace) return <Pending answer={answer} doing="Tracing" />;
  const cause = trace.agree !== false && trace.verdict === "dropped" && trace.steps.find(stops);
  const arrival = { message: trace.replySource ? `It arrives from ${trace.replySource}.` : "It does not arrive.", dropped: trace.verdict !== "allowed" };
  const route = trace.needsRoute ? [`The physical network needs a route to ${trace.needsRoute}.`] : [];
  const differs = trace.agree === false ? ["OVN does not do what the objects call for. kubectl ko trace shows where it differs."] : [];
  return (
    <>
      <Notice tone={trace.verdict === "allowed" ? "good" : "bad"} title={`${trace.trace.replace("->", "→")}: ${trace.verdict}`}>
        {cause && cause.cause?.object?.startsWith("networkpolicies.")
          ? <><ObjectName name={cause.cause.object} /> isolates the {cause.stage === "egress" ? "source" : "destination"}, and no {cause.stage} rule allows this connection.</>
          : trace.reason || `The destination sees the source ${trace.seenSource}. If connections still fail, check that a program listens there.`}
      </Notice>
      {[...differs, ...route, ...trace.warnings].map((text) => <Notice tone="warn">{text}</Notice>)}
      <div class="halves">
        <Path title="Request" steps={[...(trace.first ? [{ message: trace.first }] : []), ...trace.steps, ...(trace.then ?? [])]} />
        <Path title="Reply" steps={trace.reply ? [...trace.reply.steps, arrival] : []} />
      </div>
      <div>{trace.assumed.map((text) => <small>Assumed: {text}.</small>)}</div>
    </>
  );
}

export function Why({ query }: { query: Query }) {
  const [attempt, setAttempt] = useState(0);
  const end = (label: string, name: string) => (
    <Picker
      {...{ label, name }} value={query[name]} kinds={END_KINDS} hint={name === "to" ? "Workload, Pod, Service, address or domain" : "Workload, Pod, node or address"}
      onPick={(item) => (item.kind === "Workload" ? fullName(item) : item.id)}
    />
  );
  return (
    <>
      <Title title="Why?" note="Follow a request and its reply, and see which object decides" />
      <Form path="why" key={JSON.stringify(query)} onSubmit={() => setAttempt(attempt + 1)}>
        {end("From", "from")}
        {end("To", "to")}
        <label>Port<input name="port" type="number" min="1" max="65535" placeholder="its first" defaultValue={query.port} /></label>
        <Select label="Protocol" name="protocol" value={query.protocol} options={{ tcp: "TCP", udp: "UDP", sctp: "SCTP", icmp: "Ping" }} />
        <button class="primary">Trace</button>
      </Form>
      {query.from && query.to && <Traced key={attempt} query={query} />}
    </>
  );
}

export function Explanation({ id }: { id: string }) {
  const answer = useAnswer<Report>(url("page", "explanations", { id })), report = answer.data;
  if (!report) return <Pending answer={answer} doing="Looking for what blocks it" />;
  return (
    <section class="panel stack" aria-label="Explanation">
      <Notice tone={report.healthy ? "good" : "bad"}>{report.verdict}</Notice>
      {report.also.map((text) => <Notice tone="warn">{text}</Notice>)}
      <ol class="steps">
        {report.stages.map(({ name, state, detail }) => (
          <li class={{ done: "good", blocked: "bad" }[state]}><b>{name}</b>: {state} <small>{detail}</small></li>
        ))}
      </ol>
      {report.facts.map((text) => <small>{text}</small>)}
    </section>
  );
}
