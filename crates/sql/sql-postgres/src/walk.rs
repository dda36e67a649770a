//! Walks over syntax trees.
//!
//! The compiler copies `sqlparser`'s walk over all types of nodes for each type of visitor, which made most of this crate's machine
//! code. Here all visitors pass through one type.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    Expr, ObjectName, Query, Select, Statement, TableFactor, ValueWithSpan, VisitMut, VisitorMut,
};

/// The same as `node.visit(visitor)`.
pub(crate) fn walk<V: VisitorMut>(node: &mut impl VisitMut, visitor: &mut V) -> ControlFlow<V::Break> {
    let mut kept = KeptBreak { visitor, value: None };
    let _ = node.visit(&mut AnyVisitor(&mut kept));
    kept.value.map_or(ControlFlow::Continue(()), ControlFlow::Break)
}

/// Calls a function for each expression, after those within it.
pub(crate) fn walk_expressions<B>(
    node: &mut impl VisitMut,
    function: impl FnMut(&mut Expr) -> ControlFlow<B>,
) -> ControlFlow<B> {
    struct Expressions<F>(F);

    impl<B, F: FnMut(&mut Expr) -> ControlFlow<B>> VisitorMut for Expressions<F> {
        type Break = B;

        fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<B> {
            self.0(expr)
        }
    }

    walk(node, &mut Expressions(function))
}

struct AnyVisitor<'a>(&'a mut dyn VisitorMut<Break = ()>);

/// Keeps the value with which a visitor ends the walk.
struct KeptBreak<'a, V: VisitorMut> {
    visitor: &'a mut V,
    value: Option<V::Break>,
}

macro_rules! forward {
    ($($node:ty: $($hook:ident)*;)*) => {
        impl VisitorMut for AnyVisitor<'_> {
            type Break = ();

            $($(fn $hook(&mut self, node: &mut $node) -> ControlFlow<()> {
                self.0.$hook(node)
            })*)*
        }

        impl<V: VisitorMut> VisitorMut for KeptBreak<'_, V> {
            type Break = ();

            $($(fn $hook(&mut self, node: &mut $node) -> ControlFlow<()> {
                self.visitor.$hook(node).map_break(|value| self.value = Some(value))
            })*)*
        }
    };
}

forward! {
    Expr: pre_visit_expr post_visit_expr;
    ObjectName: pre_visit_relation post_visit_relation;
    Query: pre_visit_query post_visit_query;
    Select: pre_visit_select post_visit_select;
    Statement: pre_visit_statement post_visit_statement;
    TableFactor: pre_visit_table_factor post_visit_table_factor;
    ValueWithSpan: pre_visit_value post_visit_value;
}
