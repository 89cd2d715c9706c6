//! Well-formed requests with unusual values. None may end or block the node.

mod caller;
mod cases;
mod denials;
mod layouts;
mod logins;
mod quotas;
mod rights;
mod secured;
mod sequences;
mod values;
