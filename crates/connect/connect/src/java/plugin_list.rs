//! Reads the output of `connect-plugin-path list`.

/// A plugin in the list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Plugin {
    /// Its class.
    pub class: String,
    /// `source`, `sink`, `converter`, `transformation` and so on.
    pub kind: String,
    /// Whether its class can be loaded.
    pub is_loadable: bool,
}

impl Plugin {
    /// Whether it is a connector, and not a converter, transformation or other part of one.
    pub fn is_connector(&self) -> bool {
        ["source", "sink"].contains(&&*self.kind)
    }
}

/// Reads the table, whose first line names the columns and whose cells are separated by tabs.
pub fn plugins(table: &str) -> Vec<Plugin> {
    let mut lines = table.lines().skip_while(|line| !line.starts_with("pluginName\t"));
    let names: Vec<&str> = lines.next().unwrap_or_default().split('\t').collect();
    let column = |name: &str| names.iter().position(|found| *found == name);
    let (Some(kind), Some(is_loadable)) = (column("pluginType"), column("isLoadable")) else {
        return Vec::new();
    };
    let read = |line: &str| {
        let cells: Vec<&str> = line.split('\t').collect();
        let kind = (*cells.get(kind)?).to_owned();
        let is_loadable = *cells.get(is_loadable)? == "true";
        Some(Plugin { class: cells[0].to_owned(), kind, is_loadable })
    };
    lines.filter_map(read).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_with_several_kinds_of_plugins() {
        let table = "Scanning…\npluginName\tfirstAlias\tpluginType\tisLoadable\n\
                     a.Sink\tSink\tsink\ttrue\na.Convert\tConvert\tconverter\ttrue\na.Source\tN/A\tsource\tfalse\n\nTotal plugins: 3\n";
        let found = plugins(table);
        let found: Vec<_> =
            found.iter().map(|found| (&*found.class, found.is_connector(), found.is_loadable)).collect();
        assert_eq!(found, [("a.Sink", true, true), ("a.Convert", false, true), ("a.Source", true, false)]);
        assert_eq!(plugins("Error"), []);
    }
}
