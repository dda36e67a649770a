//! Queries that were written for earlier releases.

use super::Shop;

async fn people() -> Shop {
    Shop::with(&[
        (0, 1, "a", r#"{"address":{"town":"Ulm","no":9},"code":"7","at":"2026-12-22T10:00:00Z"}"#),
        (0, 2, "b", r#"{"code":8,"at":"2026-12-22"}"#),
    ])
    .await
}

#[tokio::test]
async fn nested_value_matches_in_both_spellings() {
    let shop = people().await;

    for (condition, count) in [
        (r#"address like '%"town":"Ulm","no"%'"#, "1"),
        (r#"address like '{"no": 9, "town"%'"#, "1"),
        (r#"address not ilike '%"TOWN":"ULM"%'"#, "0"),
        (r#"address ~ '"no":9'"#, "1"),
        (r#"address !~ '"no": 9'"#, "0"),
        (r#"address = '{"no":9,"town":"Ulm"}'"#, "1"),
        ("address <> ''", "1"),
        ("coalesce(address, 'none') = 'none'", "1"),
    ] {
        let answer =
            shop.answer(&format!("select count(*) from shop.stock where {condition}")).await.unwrap();
        assert_eq!(answer[1..], [count], "{condition}");
    }
    assert_eq!(
        shop.answer("select max(address) from shop.stock").await.unwrap()[1],
        r#"{"town":"Ulm","no":9}"#
    );
}

#[tokio::test]
async fn scalar_of_json_is_no_text() {
    let shop = people().await;

    for expression in ["max(address -> 'no')", "address -> 'town' = 'Ulm'"] {
        let error = shop.answer(&format!("select {expression} from shop.stock")).await.unwrap_err();
        assert!(error.message.contains("->>"), "{error}");
    }
}

#[tokio::test]
async fn conflict_names_the_setting_that_resolves_it() {
    let mut shop = people().await;
    let query = "select length(address), at like '%T10%', code, address -> 'no' as no from shop.stock where _offset = 0";

    let current = shop.answer(query).await.unwrap();
    assert_eq!(current[1], "24 | f | 7 | 9");
    assert_eq!(current.iter().filter(|line| line.contains("query-types in ottla.legacy")).count(), 2);

    shop.session.set("ottla.legacy", "query-types").unwrap();
    assert_eq!(
        shop.answer(query).await.unwrap(),
        ["length int4 | ?column? bool | code text | no text", "21 | t | 7 | 9"]
    );
}

#[tokio::test]
async fn cast_that_cannot_match_has_a_warning() {
    let answer = people()
        .await
        .answer(r#"select count(*) from shop.stock where address::text like '%"no":9%'"#)
        .await
        .unwrap();
    assert!(answer[2].contains("without the cast"), "{answer:?}");
}

#[tokio::test]
async fn nested_value_in_a_result_has_a_notice() {
    let mut shop = people().await;

    for (legacy, columns, expected) in [
        ("", "address", true),
        ("", "*", true),
        ("", "address::jsonb", false),
        ("", "code", false),
        ("query-types", "address", false),
    ] {
        shop.session.set("ottla.legacy", legacy).unwrap();
        let query = super::Question::new(&format!("select {columns} from shop.stock")).unwrap();
        let answer = shop.session.ask(&query).await.unwrap();
        assert_eq!(
            shop.session.nested_values_notice(&query, &answer).is_some(),
            expected,
            "{legacy} {columns}"
        );
    }
}
