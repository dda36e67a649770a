//! Statements about connectors.

use super::ast::{ConnectorKind, ConnectorStatement};
use super::cursor::Cursor;
use super::error::Result;
use super::lexer::Kind;

const KINDS: [(&str, ConnectorKind); 2] = [("SOURCE", ConnectorKind::Source), ("SINK", ConnectorKind::Sink)];

const NAME: &str = "the name of a connector";

impl Cursor<'_> {
    /// A statement about connectors, if one comes next.
    pub(super) fn connector_statement(&mut self) -> Result<Option<ConnectorStatement>> {
        for (word, kind) in KINDS {
            if self.takes(&["CREATE", word, "CONNECTOR"]) {
                return self.create_connector(kind).map(Some);
            }
            if self.takes_listing(&[word, "CONNECTORS"]) {
                return Ok(Some(ConnectorStatement::Show(Some(kind))));
            }
        }
        if self.takes_listing(&["CONNECTORS"]) {
            return Ok(Some(ConnectorStatement::Show(None)));
        }
        if self.takes_listing(&["CONNECTOR", "PLUGINS"]) {
            return Ok(Some(ConnectorStatement::ShowPlugins));
        }
        if self.takes(&["DROP", "CONNECTOR"]) {
            let if_exists = self.takes(&["IF", "EXISTS"]);
            return Ok(Some(ConnectorStatement::Drop { name: self.name(NAME)?.text, if_exists }));
        }
        // A stream may be called CONNECTOR.
        if self.is_name_ahead(2)
            && !self.is_word_ahead(2, "EXTENDED")
            && self.takes(&["DESCRIBE", "CONNECTOR"])
        {
            return Ok(Some(ConnectorStatement::Describe(self.name(NAME)?.text)));
        }
        Ok(None)
    }

    fn takes_listing(&mut self, words: &[&str]) -> bool {
        ["SHOW", "LIST"].iter().any(|first| self.takes(&[&[*first][..], words].concat()))
    }

    fn create_connector(&mut self, kind: ConnectorKind) -> Result<ConnectorStatement> {
        let if_not_exists = self.takes(&["IF", "NOT", "EXISTS"]);
        let name = self.name(NAME)?.text;
        self.word("WITH")?;
        self.symbol("(")?;
        let settings = self.list(|cursor| {
            let key = cursor.setting_key()?;
            cursor.symbol("=")?;
            Ok((key, cursor.property_value()?.to_string()))
        })?;
        self.symbol(")")?;
        Ok(ConnectorStatement::Create { kind, name, if_not_exists, settings })
    }

    /// A key in any quotes, or words with dots between them. It keeps its case.
    fn setting_key(&mut self) -> Result<String> {
        let what = "a setting such as 'connector.class'";
        let mut key = self.resource(what)?;
        while self.kind_ahead(1) == Kind::Word && self.takes_symbol(".") {
            key = format!("{key}.{}", self.advance());
        }
        Ok(key)
    }
}
