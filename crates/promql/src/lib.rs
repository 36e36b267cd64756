//! PromQL: an evaluator over sorted series.
