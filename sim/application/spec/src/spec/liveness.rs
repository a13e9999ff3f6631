//! Checks `--liveness`.

use super::Spec;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Liveness {
    /// `None` means `{http-port}`, or else the only port of an instance.
    pub port: Option<u16>,
    pub path: String,
    /// Whether every port that a redirect can name is one of the instance.
    pub is_isolated: bool,
}

#[derive(Debug, thiserror::Error)]
pub enum InvalidProbe {
    #[error("liveness: write it like 'GET /health' or 'GET :9000/health'")]
    Syntax,
    #[error(
        "liveness: with --no-isolation, instances cannot share a port; listen on {{http-port}}"
    )]
    SharedPort,
}

impl Liveness {
    pub(super) fn parse(spec: &Spec) -> Result<Option<Liveness>, InvalidProbe> {
        let Some(given) = &spec.liveness else { return Ok(None) };
        let target = given.trim().trim_start_matches("GET ").trim_start();
        let (port, path) = target.split_at(target.find('/').ok_or(InvalidProbe::Syntax)?);
        let port = match port.strip_prefix(':') {
            _ if !path.bytes().all(|byte| byte.is_ascii_graphic()) => Err(InvalidProbe::Syntax),
            None if port.is_empty() => Ok(None),
            None => Err(InvalidProbe::Syntax),
            Some(_) if spec.no_isolation => Err(InvalidProbe::SharedPort),
            Some(digits) => digits.parse().map(Some).map_err(|_| InvalidProbe::Syntax),
        };
        Ok(Some(Liveness { port: port?, path: path.into(), is_isolated: !spec.no_isolation }))
    }
}
