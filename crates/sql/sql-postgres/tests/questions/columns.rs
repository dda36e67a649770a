//! The columns of topics: stated by headers and envelopes, or guessed and widened.

use ottla_client::producer::ProducerRecord;
use ottla_record::Header;

use super::Shop;

/// Each record has its number as its key.
async fn shop_of(values: impl IntoIterator<Item = &'static str>, headers: &[Header<'_>]) -> Shop {
    let shop = Shop::with(&[]).await;
    let (producer, mut sent) = (shop.login.producer(&[]).unwrap(), Vec::new());
    for (index, value) in values.into_iter().enumerate() {
        let key = index.to_string();
        let plain = ProducerRecord::value("shop.stock", value.as_bytes());
        let record = ProducerRecord { partition: Some(0), key: Some(key.as_bytes()), headers, ..plain };
        sent.push(producer.send(&record).await.unwrap());
    }
    for delivery in sent {
        delivery.done().await.unwrap();
    }
    shop
}

#[tokio::test]
async fn values_beyond_the_sample_widen_and_add_columns() {
    let value = |index| if index == 15_000 { r#"{"amount":10.5,"Refund":true}"# } else { r#"{"amount":10}"# };
    let shop = shop_of((0..30_000).map(value), &[]).await;
    assert_eq!(shop.answer("select sum(amount)::float8 from shop.stock").await.unwrap()[1..], ["300000.5"]);
    assert_eq!(shop.answer("select count(*) from shop.stock where refund").await.unwrap()[1..], ["1"]);
    assert_eq!(shop.answer("select refnud from shop.stock").await.unwrap_err().code, "42703");
}

#[tokio::test]
async fn header_has_the_types_of_changed_rows() {
    let types = br#"{"day":"int32:Date","at":"int64:MicroTimestamp","n":"struct:VariableScaleDecimal","doc":"string:Json"}"#;
    let events = [
        r#"{"after":{"day":20474,"at":1500001,"n":{"scale":2,"value":"/2o="},"doc":"[1]"},"source":{},"op":"c"}"#,
        // Protobuf leaves out the row that is null.
        r#"{"before":{"day":1},"source":{},"op":"d"}"#,
    ];
    let shop = shop_of(events, &[Header { key: b"__ottla.types", value: Some(&types[..]) }]).await;
    assert_eq!(
        shop.answer("select day, at, n, doc from latest('shop.stock')").await.unwrap(),
        [
            "day date | at timestamp | n numeric | doc jsonb",
            "2026-01-21 | 1970-01-01 00:00:01.500001 | -1.50 | [1]"
        ]
    );
}

#[tokio::test]
async fn times_as_texts_of_debezium() {
    let value = r#"{"schema":{"fields":[{"field":"day","type":"string","name":"io.debezium.time.IsoDate"},
        {"field":"at","type":"string","name":"io.debezium.time.IsoTimestamp"}]},
        "payload":{"day":"2026-01-21Z","at":"2026-01-21T10:00:00Z"}}"#;
    assert_eq!(
        shop_of([value], &[]).await.answer("select day, at from shop.stock").await.unwrap(),
        ["day date | at timestamp", "2026-01-21 | 2026-01-21 10:00:00"]
    );
}
