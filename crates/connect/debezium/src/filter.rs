//! Include and exclude lists, and keys that users choose.

use fancy_regex::Regex;

/// What surrounds each expression.
const START: &str = "(?i)^(?:";
const END: &str = ")$";

/// A list of expressions that a whole name must match; capitals do not count.
#[derive(Debug, Clone, Default)]
pub struct Patterns {
    expressions: Vec<Regex>,
    /// Whether a name that matches is wanted. An empty list wants all.
    includes: bool,
}

/// `message.key.columns`: expressions for `SCHEMA.TABLE.COLUMN` in the order of the key's fields.
#[derive(Debug, Clone, Default)]
pub struct TableKeys(Vec<Regex>);

impl Patterns {
    /// Reads expressions between commas; a backslash makes a comma part of one.
    pub fn read(list: &str, includes: bool) -> Result<Self, String> {
        let list = list.replace("\\,", "\0");
        let parts = list.split(',').map(|part| part.trim().replace('\0', ","));
        let expressions = parts.filter(|part| !part.is_empty()).map(|part| expression(&part));
        Ok(Self { expressions: expressions.collect::<Result<_, _>>()?, includes })
    }

    pub fn wants(&self, name: &str) -> bool {
        self.expressions.is_empty() || any_matches(&self.expressions, name) == self.includes
    }

    /// Whether an include list asks for this name, as opposed to no list leaving it out.
    pub fn includes(&self, name: &str) -> bool {
        self.includes && any_matches(&self.expressions, name)
    }

    /// The entries of an include list that look like plain names, and that match none of these.
    pub fn unmatched(&self, names: &[String]) -> Vec<&str> {
        let is_name = |text: &&str| text.chars().all(|sign| sign.is_alphanumeric() || "._-".contains(sign));
        let is_unmatched =
            |expression: &&Regex| !names.iter().any(|name| expression.is_match(name).unwrap_or(false));

        let unmatched = self.expressions.iter().filter(|_| self.includes).filter(is_unmatched);
        unmatched
            .filter_map(|expression| expression.as_str().strip_prefix(START)?.strip_suffix(END))
            .filter(is_name)
            .collect()
    }

    /// One expression for the whole list, for a server that filters by itself; none if the list is empty.
    pub fn joined(&self) -> Option<String> {
        let all: Vec<_> = self.expressions.iter().map(Regex::as_str).collect();
        (!all.is_empty()).then(|| all.join("|"))
    }

    /// The place of a name in the order of an include list, which snapshots follow. Other lists have no order.
    pub fn place(&self, name: &str) -> usize {
        let is_match = |expression: &Regex| expression.is_match(name).unwrap_or(false);
        let place = self.expressions.iter().position(is_match);
        place.filter(|_| self.includes).unwrap_or_default()
    }
}

impl TableKeys {
    /// Reads `SCHEMA.TABLE:COLUMN,COLUMN;…`.
    pub(crate) fn read(list: &str) -> Result<Self, String> {
        let mut expressions = Vec::new();
        for part in list.split(';').filter(|part| !part.trim().is_empty()) {
            let (table, columns) = part
                .split_once(':')
                .ok_or_else(|| format!("'{part}' is not of the form SCHEMA.TABLE:COLUMN,COLUMN"))?;
            for column in columns.split(',') {
                expressions.push(expression(&format!("{}.{}", table.trim(), column.trim()))?);
            }
        }
        Ok(Self(expressions))
    }

    /// The places of a table's key columns, in the order of the key; none if the list does not name the table.
    pub fn find<'a>(&self, table: &str, columns: impl Iterator<Item = &'a str> + Clone) -> Vec<usize> {
        let names: Vec<_> = columns.map(|column| format!("{table}.{column}")).collect();
        let of_expression = |expression: &'_ Regex| {
            let is_match = |name: &String| expression.is_match(name).unwrap_or(false);
            names.iter().enumerate().filter(|(_, name)| is_match(name)).map(|(at, _)| at).collect::<Vec<_>>()
        };
        self.0.iter().flat_map(of_expression).collect()
    }
}

fn expression(text: &str) -> Result<Regex, String> {
    let whole = format!("{START}{text}{END}");
    Regex::new(&whole).map_err(|error| format!("'{text}' is not a regular expression: {error}"))
}

fn any_matches(expressions: &[Regex], name: &str) -> bool {
    expressions.iter().any(|expression| expression.is_match(name).unwrap_or(false))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whole_names_must_match() {
        let included = Patterns::read(r"public\.orders, shop\..*", true).unwrap();
        assert!(included.wants("public.orders") && included.wants("SHOP.a"));
        assert!(!included.wants("public.orders2"));
        assert_eq!([included.place("public.orders"), included.place("shop.a")], [0, 1]);
        let excluded = Patterns::read("public.orders", false).unwrap();
        assert!(!excluded.wants("public.orders") && excluded.wants("public.other"));
        assert!(Patterns::default().wants("anything"));
        Patterns::read("(", true).unwrap_err();
    }

    #[test]
    fn keys_have_the_order_of_the_list() {
        let keys = TableKeys::read("public.a:y,x; .*.b:z").unwrap();
        assert_eq!(keys.find("public.a", ["x", "y", "z"].into_iter()), [1, 0]);
        assert_eq!(keys.find("other.b", ["x", "z"].into_iter()), [1]);
        assert_eq!(keys.find("public.c", ["x"].into_iter()), [0; 0]);
        TableKeys::read("public.a").unwrap_err();
    }

    #[test]
    fn misspelt_name_is_found() {
        let names = ["public.orders".to_owned()];
        let list = r"public.Orders,public.custmers,public\.log_.*";

        assert_eq!(Patterns::read(list, true).unwrap().unmatched(&names), ["public.custmers"]);
        assert_eq!(Patterns::read(list, false).unwrap().unmatched(&names), [""; 0]);
    }
}
