//! Decides where the connections of isolated commands lead.
