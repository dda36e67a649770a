//! `cost`: shows what topics and clients cost in a cloud, and what would save money.

use std::io::{self, Write};

use ottla_cli_frame::Column::{Left, Right};
use ottla_cli_frame::membership::some_of;
use ottla_cli_frame::{
    Arguments, BOOTSTRAP_SERVER, COMMAND_CONFIG, Console, Operand, OptionSpec, Run, Stop, Syntax, TIMEOUT,
    Tool, most_similar, write_columns,
};
use ottla_console::Costs;
use ottla_cost::{Bill, ClientBill, Item, Prices, Saving, TopicBill};

use crate::tools::node::disk::size;

pub(crate) const TOOL: Tool = Tool {
    name: "cost",
    script: None,
    summary: "Estimate the cloud cost of topics and clients.",
    description: "Estimates the monthly cloud cost in dollars, by topic and by client, from cross-zone traffic, stored \
        bytes and object store requests. The cost of machines is not included. The report also shows how much you would \
        save with each of client.rack, tiered storage, compression and ottla.cross.zone.\
        \n\nRequires the DESCRIBE permission on the cluster and on the topics.",
    syntax: Syntax::Operands {
        operands: &[Operand::optional("TOPIC")],
        options: &[PRICES, LAST, JSON, BOOTSTRAP_SERVER, TIMEOUT, COMMAND_CONFIG],
        examples: &[
            ("ottla cost", "Estimate the cost of the whole cluster at AWS list prices."),
            (
                "ottla cost clicks --last minute",
                "Estimate the cost of one topic and its clients from recent traffic, for example after a change.",
            ),
            (
                "ottla cost --prices zones=0.01,disk=0.1",
                "Use your own prices for cross-zone traffic and disks.",
            ),
        ],
    },
    run: Run::Async(|arguments, console| Box::pin(run(arguments, console))),
};

const PRICES: OptionSpec = OptionSpec::value(
    "prices",
    "NAME=PRICE,…",
    "Prices in dollars: zones (per GiB of cross-zone traffic), disk and store (per GiB-month on disk or in the object \
     store), put and get (per 1,000 object store requests).",
)
.with_default("zones=0.02,disk=0.08,store=0.023,put=0.005,get=0.0004");
const LAST: OptionSpec = OptionSpec::value(
    "last",
    "PERIOD",
    "The period over which traffic is averaged. The average covers the last one to two periods, or the time since the \
     broker started if that is shorter.",
)
.one_of(&["day", "minute"])
.with_default("day");
const JSON: OptionSpec =
    OptionSpec::flag("json", "Print the report as JSON, including all topics and clients.");

/// The largest number of lines in each table.
const LINES_MAX: usize = 15;

/// The largest number of topics for which the reason against the store is shown.
const REASONS_MAX: usize = 5;

async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let prices = arguments
        .value(&PRICES)?
        .unwrap_or_default()
        .parse()
        .map_err(|cause| Stop::Usage(format!("--prices: {cause}.")))?;
    let period = arguments.value(&LAST)?.unwrap_or_default().parse().map_err(Stop::Usage)?;
    let (admin, limit) = arguments.reporting_admin().await?;
    let costs = Costs::look(&admin.survey(limit).await?, period).await?;
    let topic = arguments.words().first().map(String::as_str);
    if let Some(topic) = topic.filter(|topic| !costs.topics().any(|known| known == *topic)) {
        let similar = most_similar(topic, costs.topics())
            .map(|name| format!(" Did you mean {name}?"))
            .unwrap_or_default();
        return Err(Stop::Message(format!(
            "There is no topic {topic}, or you lack the DESCRIBE permission on it.{similar}"
        )));
    }
    if arguments.has(&JSON) {
        return Ok(writeln!(console.out(), "{}", costs.to_json(prices, topic))?);
    }
    Ok(write_bill(console.out(), &costs.bill(prices, topic), prices)?)
}

fn dollars(dollars: f64) -> String {
    format!("{dollars:.2}")
}

fn bytes(bytes: f64) -> String {
    size(bytes.round() as i64)
}

fn flow(rate: f64) -> String {
    format!("{}/s", bytes(rate))
}

fn requests(rate: f64) -> String {
    format!("{rate:.1}/s")
}

fn write_bill(out: &mut dyn Write, bill: &Bill, prices: Prices) -> io::Result<()> {
    let counted = match bill.seconds {
        seconds @ ..120.0 => format!("{seconds:.0} seconds"),
        seconds @ ..7200.0 => format!("{:.0} minutes", seconds / 60.0),
        seconds => format!("{:.0} hours", seconds / 3600.0),
    };
    writeln!(out, "Dollars a month, estimated from the last {counted} with the prices {prices}.")?;
    bill.notes.iter().try_for_each(|note| writeln!(out, "{note}"))?;
    let total = &bill.total;
    let item = |name: &str, item: Item, amount: fn(f64) -> String| {
        [name.to_owned(), amount(item.amount), dollars(item.dollars)]
    };
    let items = [
        item("producers between zones", total.producers, flow),
        item("replication between zones", total.replication, flow),
        item("consumers between zones", total.consumers, flow),
        item("disks", total.disks, bytes),
        item("store", total.store, bytes),
        item("requests to the store", total.requests, requests),
        ["total".to_owned(), String::new(), dollars(total.dollars())],
    ];
    writeln!(out)?;
    write_columns(out, [Left("ITEM"), Right("AMOUNT"), Right("DOLLARS")], &items)?;
    writeln!(out, "\nWhat each change alone would save:")?;
    bill.savings.iter().try_for_each(|saving| write_saving(out, saving))?;
    let columns = [
        Left("TOPIC"),
        Right("IN"),
        Right("OUT"),
        Right("BETWEEN ZONES"),
        Right("ON DISKS"),
        Right("IN STORE"),
        Right("REQUESTS"),
        Right("DOLLARS"),
    ];
    write_largest(out, columns, bill.topics.iter().map(topic_cells))?;
    let columns = [Left("CLIENT"), Right("WRITES"), Right("READS"), Right("BETWEEN ZONES"), Right("DOLLARS")];
    write_largest(out, columns, bill.clients.iter().map(client_cells))
}

fn write_saving(out: &mut dyn Write, saving: &Saving) -> io::Result<()> {
    let name = saving.remedy.name();
    if saving.topics.is_empty() {
        writeln!(out, "  {name}: nothing")?;
    } else {
        writeln!(out, "  {name}: {}, for {}", dollars(saving.dollars), some_of(&saving.topics))?;
        writeln!(out, "    {}", saving.advice())?;
    }

    let Some(store) = &saving.store else { return Ok(()) };
    if store.bytes > 0.0 {
        writeln!(out, "    {} would no longer cross between zones.", flow(store.bytes))?;
    }
    for (topic, reason) in store.against.iter().take(REASONS_MAX) {
        writeln!(out, "    Not advised for {topic}: {reason}")?;
    }
    if store.against.len() > REASONS_MAX {
        writeln!(
            out,
            "    It is not advised for {} more topics; --json has all.",
            store.against.len() - REASONS_MAX
        )?;
    }
    Ok(())
}

fn write_largest<const N: usize>(
    out: &mut dyn Write,
    columns: [ottla_cli_frame::Column; N],
    rows: impl ExactSizeIterator<Item = [String; N]>,
) -> io::Result<()> {
    let count = rows.len();
    if count > 0 {
        writeln!(out)?;
        write_columns(out, columns, &rows.take(LINES_MAX).collect::<Vec<_>>())?;
    }
    if count > LINES_MAX {
        writeln!(out, "and {} more; --json has all", count - LINES_MAX)?;
    }
    Ok(())
}

fn topic_cells(bill: &TopicBill) -> [String; 8] {
    [
        bill.topic.name.clone(),
        flow(bill.counts.produced.all),
        flow(bill.counts.consumed.all),
        flow(bill.crossing().amount),
        bytes(bill.disks.amount),
        bytes(bill.store.amount),
        requests(bill.requests.amount),
        dollars(bill.dollars()),
    ]
}

fn client_cells(client: &ClientBill) -> [String; 5] {
    let name = match client.id.as_deref() {
        None => "(others)".to_owned(),
        Some("") => "(no id)".to_owned(),
        // A client chooses its id, which must not steer the terminal.
        Some(id) => id.replace(char::is_control, "\u{fffd}"),
    };
    [
        name,
        flow(client.counts.produced.all),
        flow(client.counts.consumed.all),
        flow(client.crossing),
        dollars(client.dollars),
    ]
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use ottla_cost::{ClientReport, Cluster, CostReport, Counts, Flow, StoredTopic, TopicReport};

    use super::*;

    #[test]
    fn bill_of_one_topic() {
        let counts = Counts {
            produced: Flow { all: 3e6, far: 2e6, unplaced: 0.0 },
            batches: 100.0,
            ..Counts::default()
        };
        let clients = vec![ClientReport { id: Some("shop\x1b[2J".into()), counts, is_tool: false }];
        let topics =
            vec![TopicReport { name: "clicks".into(), replicated: 6e6, clients, ..TopicReport::default() }];
        let cluster = Cluster {
            zones: 3,
            topics: vec![StoredTopic {
                name: "clicks".to_owned(),
                replicas: 3,
                disk_bytes: 1e12,
                ..StoredTopic::default()
            }],
            reports: [(1, CostReport { seconds: 90_000.0, topics, ..CostReport::default() })].into(),
        };
        let (mut out, prices) = (Vec::new(), Prices::default());
        write_bill(&mut out, &Bill::new(&cluster, prices, None), prices).unwrap();
        expect![[r#"
            Dollars a month, estimated from the last 25 hours with the prices zones=0.02,disk=0.08,store=0.023,put=0.005,get=0.0004.

            ITEM                          AMOUNT  DOLLARS
            producers between zones    1.9 MiB/s    97.90
            replication between zones  5.7 MiB/s   293.70
            consumers between zones        0 B/s     0.00
            disks                      931.3 GiB    74.51
            store                            0 B     0.00
            requests to the store          0.0/s     0.00
            total                                  466.11

            What each change alone would save:
              ottla.cross.zone: 338.65, for clicks
                Set ottla.cross.zone=store on the topics. The brokers need ottla.remote.storage and ottla.client.racks. Records reach consumers about 285 ms later.
                7.6 MiB/s would no longer cross between zones.
              client.rack: nothing
              tiers: nothing
              compression: nothing

            TOPIC          IN    OUT  BETWEEN ZONES   ON DISKS  IN STORE  REQUESTS  DOLLARS
            clicks  2.9 MiB/s  0 B/s      7.6 MiB/s  931.3 GiB       0 B     0.0/s   466.11

            CLIENT       WRITES  READS  BETWEEN ZONES  DOLLARS
            shop�[2J  2.9 MiB/s  0 B/s      7.6 MiB/s   466.11
        "#]].assert_eq(&String::from_utf8(out).unwrap());
    }
}
