// How full each Subnet and pool is, and who has which address.
import { type Item, type Query, url, useAnswer } from "./api";
import { Form, Link, Pending, Table, Title } from "./parts";

type Pool = { item: Item; usage: [version: number, used: number, free: number][] };
type Holder = [addresses: string, mac: string, name: string, id: string, node: string];

const amount = (count: number) => (count < 1e12 ? count.toLocaleString() : count.toExponential(1));

export function Pools() {
  const answer = useAnswer<Pool[]>(url("page", "usages"), true);
  return (
    <>
      <Title title="Addresses" note="Subnets and pools, the fullest first" />
      <Pending answer={answer} />
      {answer.data && (
        <div class="panel">
          <Table head={["Name", "Addresses", "In use"]}>
            {answer.data.map(({ item, usage }) => (
              <tr key={item.id}>
                <td><Link id={`addresses/${item.id}`}>{item.name}</Link> <small>{item.kind}</small></td>
                <td>{item.note} <small>{item.problem}</small></td>
                <td>
                  {usage.map(([version, used, free]) => (
                    <label>
                      IPv{version}: {amount(used)} of {amount(used + free)}
                      <meter value={used / (used + free)} low={0.75} high={0.9} optimum={0} />
                    </label>
                  ))}
                </td>
              </tr>
            ))}
          </Table>
        </div>
      )}
    </>
  );
}

export function Holders({ id, query: { text } }: { id: string; query: Query }) {
  const answer = useAnswer<{ items: Holder[]; total: number }>(url("page", "holders", { id, text }), true), found = answer.data;
  const more = found && found.total > found.items.length ? `; these are the first ${found.items.length}` : "";
  return (
    <>
      <Title title={`Addresses of ${id.split("/").at(-1)}`} note={found && `${amount(found.total)} found${more}`} />
      <Form path={`addresses/${id}`}>
        <label>Name or address<input name="text" defaultValue={text} /></label>
        <button class="primary">Filter</button>
      </Form>
      <Pending answer={answer} />
      {!!found?.total && (
        <div class="panel">
          <Table head={["Address", "Held by", "MAC", "Node"]}>
            {found.items.map(([addresses, mac, name, view, node]) => (
              <tr key={addresses + name}><td>{addresses}</td><td><Link id={view}>{name}</Link></td><td>{mac}</td><td>{node}</td></tr>
            ))}
          </Table>
        </div>
      )}
    </>
  );
}
