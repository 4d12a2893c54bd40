//! The parameters of a URL or a form.

use std::str::FromStr;

use crate::error::{Error, Result};

/// A browser sends an empty value for a field that was left blank, so empty and absent mean the same.
#[derive(Debug, Clone, Default)]
pub(super) struct Params(Vec<(String, String)>);

impl Params {
    pub(super) fn parse(encoded: &[u8]) -> Self {
        Self(form_urlencoded::parse(encoded).into_owned().collect())
    }

    pub(super) fn pairs(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// Exactly as it was sent.
    pub(super) fn raw(&self, name: &str) -> &str {
        self.pairs()
            .find(|(key, _)| *key == name)
            .map_or("", |(_, value)| value)
    }

    /// Without surrounding white space.
    pub(super) fn text(&self, name: &str) -> &str {
        self.raw(name).trim()
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        Some(self.text(name)).filter(|value| !value.is_empty())
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.get(name).is_some()
    }

    pub(super) fn owned(&self, name: &str) -> Option<String> {
        self.get(name).map(str::to_owned)
    }

    pub(super) fn required(&self, name: &str) -> Result<&str> {
        self.get(name)
            .ok_or_else(|| Error::invalid(format!("the field \"{name}\" is required")))
    }

    pub(super) fn number<T: FromStr>(&self, name: &str) -> Result<Option<T>> {
        self.get(name)
            .map(|value| parse_number(name, value))
            .transpose()
    }

    pub(super) fn required_number<T: FromStr>(&self, name: &str) -> Result<T> {
        parse_number(name, self.required(name)?)
    }

    /// The items of a parameter that is repeated or separated by commas.
    pub(super) fn list<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        let values = self.pairs().filter(move |(key, _)| *key == name);
        values
            .flat_map(|(_, value)| value.split(','))
            .map(str::trim)
            .filter(|item| !item.is_empty())
    }

    pub(super) fn numbers<T: FromStr>(&self, name: &str) -> Result<Vec<T>> {
        self.list(name)
            .map(|item| parse_number(name, item))
            .collect()
    }

    pub(super) fn with(self, name: &str, value: impl ToString) -> Self {
        let mut params = self.without(&[name]);
        params.0.push((name.to_owned(), value.to_string()));
        params
    }

    pub(super) fn without(&self, names: &[&str]) -> Self {
        Self(
            self.0
                .iter()
                .filter(|(name, _)| !names.contains(&name.as_str()))
                .cloned()
                .collect(),
        )
    }

    pub(super) fn only(&self, names: &[&str]) -> Self {
        Self(
            self.0
                .iter()
                .filter(|(name, _)| names.contains(&name.as_str()))
                .cloned()
                .collect(),
        )
    }

    pub(super) fn url(&self, page: &str) -> String {
        url(page, &self.pairs().collect::<Vec<_>>())
    }
}

fn parse_number<T: FromStr>(name: &str, value: &str) -> Result<T> {
    value.parse().map_err(|_| {
        Error::invalid(format!(
            "the field \"{name}\" needs a whole number within its range, not {value:?}"
        ))
    })
}

/// The address of a console page. Object names go in the query, because they may contain slashes or consist of dots.
pub(super) fn url(page: &str, pairs: &[(&str, &str)]) -> String {
    let pairs = pairs.iter().filter(|(_, value)| !value.is_empty());
    let query = form_urlencoded::Serializer::new(String::new())
        .extend_pairs(pairs)
        .finish();
    format!(
        "/console/{page}{}{query}",
        if query.is_empty() { "" } else { "?" }
    )
}

pub(super) fn queue_url(page: &str, qmgr: &str, queue: &str) -> String {
    url(page, &[("qmgr", qmgr), ("queue", queue)])
}
