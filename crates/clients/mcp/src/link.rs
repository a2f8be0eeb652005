//! Links to the web UI, which keeps its state in the query string (`web/src/data/url.ts`).

use flamelake_client::findings::web_ui_tenant_parameters;
use url::form_urlencoded::Serializer;

use crate::context::McpToolSettings;
use crate::profiles::Profiles;

/// The query parameters of one view of the web UI.
#[derive(Clone, Debug)]
pub(crate) struct Link(Vec<(&'static str, String)>);

impl Link {
    /// Starts a link to the view `explore`, `services`, `overview`, `compare`, `functions` or `finding`.
    pub(crate) fn view(view: &'static str) -> Self {
        // Omit the `view` parameter for `explore`, because the web UI opens that view by default.
        Self(if view == "explore" { Vec::new() } else { vec![("view", view.to_owned())] })
    }

    /// Starts a link to a view of the selected profiles. The times are absolute, so the link keeps showing the data that the answer is
    /// about.
    pub(crate) fn for_profiles(view: &'static str, profiles: &Profiles) -> Self {
        let [start, end] = profiles.range;
        Self::view(view)
            .with("service", &profiles.service)
            .with("type", profiles.stored_types.first().unwrap_or(&profiles.type_id))
            .with("filter", &profiles.labels)
            .with("stacks", &profiles.stacks)
            .with("from", &start.to_string())
            .with("until", &end.to_string())
    }

    /// Adds a parameter. An empty value means the default, and is omitted.
    pub(crate) fn with(mut self, name: &'static str, value: &str) -> Self {
        if !value.is_empty() {
            self.0.push((name, value.to_owned()));
        }
        self
    }

    /// Returns the complete URL.
    pub(crate) fn to_url(&self, site: &McpToolSettings) -> String {
        self.to_url_in_tenant(site, "")
    }

    /// Like [`Self::to_url`], for a result of the tenant `owner`. An empty name means the tenant of the connection.
    pub(crate) fn to_url_in_tenant(&self, site: &McpToolSettings, owner: &str) -> String {
        let mut query = Serializer::new(String::new());
        query.extend_pairs(&self.0);
        query.extend_pairs(web_ui_tenant_parameters(site.tenant.as_deref(), owner));
        format!("{}?{}", site.page, query.finish())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_hold_no_markup() {
        let site = McpToolSettings {
            page: "http://a/b/".to_owned(),
            tenant: Some("t".to_owned()),
            ..McpToolSettings::default()
        };
        let link = Link::view("functions").with("find", "](x) `<b>` \n").with("type", "");
        assert_eq!(link.to_url(&site), "http://a/b/?view=functions&find=%5D%28x%29+%60%3Cb%3E%60+%0A&tenant=t");
        assert_eq!(Link::view("explore").to_url(&McpToolSettings::default()), "/?");
    }
}
