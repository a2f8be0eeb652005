//! Each kind of query as a line of steps: check, then plan, fan out and merge (`whole`), then cut and render.
//!
//! A check gives nothing where the range lies before the look-back; then nobody is asked.

use std::collections::BTreeSet;

use flamelake_api::google::v1 as pprof;
use flamelake_api::querier::v1;
use flamelake_api::types::v1 as types;
use flamelake_model::function_index::FunctionIndex;
use flamelake_model::function_series::FunctionSeries;
use flamelake_model::heatmap::HeatmapDots;
use flamelake_model::query::{PartialQuery, PartialResult, PartialTimeSeries, Selection, TimeSeriesQuery, TimeSpan};
use flamelake_model::selector::Selector;
use flamelake_model::tree::Tree;
use flamelake_model::{Labels, ProfileType, StatusError, TenantId, TimestampMs, label_name};
use flamelake_runtime::query_memory::Charge;

use super::{Answer, Caller, Querier, joined};
use crate::budget::{ChargedTree, charge_profile_cut, charge_profile_response, in_budget};
use crate::check::{Checker, HeatmapInput, PprofQuestion, SeriesInput, StacktracesInput, TreeQuestion};
use crate::merge::off_reactor;
use crate::render::Reader;
use crate::{heatmap, labels, render, series};

/// The whole of one kind of answer.
pub(crate) trait Whole: Sized {
    /// `None` when it is of another kind.
    fn of(result: PartialResult) -> Option<Self>;
}

macro_rules! wholes {
    ($($kind:ident($whole:ty),)*) => {$(
        impl Whole for $whole {
            fn of(result: PartialResult) -> Option<Self> {
                match result {
                    PartialResult::$kind(whole) => Some(whole),
                    _ => None,
                }
            }
        }
    )*};
}

wholes! {
    Strings(BTreeSet<String>),
    LabelSets(BTreeSet<Labels>),
    Tree(Tree),
    Pprof(Vec<u8>),
    TimeSeries(Vec<PartialTimeSeries>),
    Heatmap(Vec<HeatmapDots>),
    TimeSpan(Option<TimeSpan>),
    FunctionSeries(FunctionSeries),
    Functions(FunctionIndex),
}

/// Steps 5 and 6, on a thread for blocking work.
async fn cut_and_render<T: Send + 'static, U: Send + 'static>(
    whole: Answer<T>,
    render: impl FnOnce(T) -> Result<U, StatusError> + Send + 'static,
) -> Result<Answer<U>, StatusError> {
    let Answer { value, set_aside } = whole;
    Ok(Answer { value: off_reactor(move || render(value)).await??, set_aside })
}

impl Querier {
    /// Types of profiles in the range.
    pub(crate) async fn profile_types(
        &self,
        caller: &Caller,
        start: i64,
        end: i64,
    ) -> Result<Answer<Vec<ProfileType>>, StatusError> {
        let selection = self.check(caller, |checker| checker.profile_types(start, end))?;
        let Some(selection) = selection else { return Ok(Answer::default()) };
        let name = label_name::PROFILE_TYPE.to_owned();
        let ids = self.strings(caller, PartialQuery::LabelValues { selection, name }).await?;
        Ok(ids.map(|ids| labels::profile_types(&ids)))
    }

    /// Names of labels.
    pub(crate) async fn label_names(
        &self,
        caller: &Caller,
        request: types::LabelNamesRequest,
    ) -> Result<Answer<Vec<String>>, StatusError> {
        let types::LabelNamesRequest { start, end, ref matchers, .. } = request;
        let selection = self.check(caller, |checker| checker.labels(start, end, matchers, || Ok(())))?;
        let Some(selection) = selection else { return Ok(Answer::default()) };
        let names = self.strings(caller, PartialQuery::LabelNames(selection)).await?;
        Ok(names.map(|names| labels::names_for_client(names, caller.utf8_label_names)))
    }

    /// Values of one label.
    pub(crate) async fn label_values(
        &self,
        caller: &Caller,
        request: types::LabelValuesRequest,
    ) -> Result<Answer<Vec<String>>, StatusError> {
        let types::LabelValuesRequest { start, end, ref matchers, name, .. } = request;
        let named = || match name.is_empty() {
            true => Err(StatusError::invalid_argument("name is required")),
            false => Ok(()),
        };
        let selection = self.check(caller, |checker| checker.labels(start, end, matchers, named))?;
        let Some(selection) = selection else { return Ok(Answer::default()) };
        let values = self.strings(caller, PartialQuery::LabelValues { selection, name }).await?;
        Ok(values.map(|values| values.into_iter().collect()))
    }

    /// Label sets of series.
    pub(crate) async fn series_labels(
        &self,
        caller: &Caller,
        request: v1::SeriesRequest,
    ) -> Result<Answer<BTreeSet<Labels>>, StatusError> {
        let v1::SeriesRequest { start, end, ref matchers, label_names, .. } = request;
        let selection = self.check(caller, |checker| checker.labels(start, end, matchers, || Ok(())))?;
        let Some(selection) = selection else { return Ok(Answer::default()) };
        let utf8 = caller.utf8_label_names || !label_names.is_empty();
        let sets: Answer<BTreeSet<Labels>> =
            self.whole(caller, PartialQuery::Series { selection, label_names }).await?;
        Ok(sets.map(|sets| labels::sets_for_client(sets, utf8)))
    }

    /// A flame graph, cut once.
    pub(crate) async fn flamegraph(
        &self,
        caller: &Caller,
        input: &StacktracesInput,
    ) -> Result<Answer<v1::FlameGraph>, StatusError> {
        let question = self.check(caller, |checker| checker.tree(input))?;
        let max_nodes = max_nodes(question.as_ref());
        in_budget(|| async {
            let tree = self.tree(caller, question.clone(), max_nodes, 1).await?;
            cut_and_render(tree, move |whole| Ok(render::flamegraph(&whole.tree, max_nodes))).await
        })
        .await
    }

    /// The tree as bytes, cut once.
    pub(crate) async fn tree_bytes(
        &self,
        caller: &Caller,
        input: &StacktracesInput,
    ) -> Result<Answer<Vec<u8>>, StatusError> {
        let question = self.check(caller, |checker| checker.tree(input))?;
        let max_nodes = max_nodes(question.as_ref());
        in_budget(|| async {
            let tree = self.tree(caller, question.clone(), max_nodes, 1).await?;
            cut_and_render(tree, move |whole| Ok(render::tree_bytes(&whole.tree, max_nodes))).await
        })
        .await
    }

    /// Both exact trees side by side, cut once.
    pub(crate) async fn diff(
        &self,
        caller: &Caller,
        left: &StacktracesInput,
        right: &StacktracesInput,
    ) -> Result<Answer<v1::FlameGraphDiff>, StatusError> {
        let (max_nodes, left, right) = self.check(caller, |checker| {
            Checker::diff_types(left, right)?;
            Ok((checker.diff_nodes(left, right)?.0, checker.tree(left)?, checker.tree(right)?))
        })?;
        in_budget(|| async {
            let side = |question: &Option<TreeQuestion>| self.tree(caller, question.clone(), max_nodes, 2);
            let (left, right) = futures::try_join!(side(&left), side(&right))?;
            let both = Answer { value: (left.value, right.value), set_aside: joined(left.set_aside, right.set_aside) };
            cut_and_render(both, move |(left, right)| render::diff(&left.tree, &right.tree, max_nodes)).await
        })
        .await
    }

    /// The exact tree, charged for being drawn as [`ChargedTree::new`] says; empty without a question.
    async fn tree(
        &self,
        caller: &Caller,
        question: Option<TreeQuestion>,
        max_nodes: Option<usize>,
        copies: usize,
    ) -> Result<Answer<ChargedTree>, StatusError> {
        let Answer { value, set_aside } = match question {
            Some(TreeQuestion { selection, filter, .. }) => {
                self.whole(caller, PartialQuery::Tree { selection, filter }).await?
            }
            None => Answer::default(),
        };
        Ok(Answer { value: ChargedTree::new(value, max_nodes, copies).await?, set_aside })
    }

    /// A merged profile; an empty message when nothing matched.
    pub(crate) async fn pprof(
        &self,
        caller: &Caller,
        input: &StacktracesInput,
        reader: Reader,
    ) -> Result<Answer<pprof::Profile>, StatusError> {
        let question = self.check(caller, |checker| checker.pprof(input))?;
        let Some(question) = question else { return Ok(Answer::default()) };
        let max_nodes = question.go_pgo.is_none().then_some(question.max_nodes.0).flatten();
        let end = TimestampMs(input.end);
        in_budget(|| async {
            let (whole, profile_type) =
                (self.pprof_bytes(caller, question.clone()).await?, question.profile_type.clone());
            let cut = move |(whole, _charge): (Vec<u8>, Charge)| {
                render::profile(whole, &profile_type, end, max_nodes, reader)
            };
            let cut = cut_and_render(whole, cut).await?;
            charge_profile_response(&cut.value).await;
            cut_and_render(cut, |cut| render::message(&cut)).await
        })
        .await
    }

    /// Graphviz text; empty when there are no samples.
    pub(crate) async fn dot(&self, caller: &Caller, input: &StacktracesInput) -> Result<Answer<String>, StatusError> {
        let question = self.check(caller, |checker| checker.pprof(input))?;
        let Some(question) = question else { return Ok(Answer::default()) };
        let max_nodes = question.max_nodes.0;
        in_budget(|| async {
            let (whole, profile_type) =
                (self.pprof_bytes(caller, question.clone()).await?, question.profile_type.clone());
            cut_and_render(whole, move |(whole, _charge)| render::dot(whole, &profile_type, max_nodes)).await
        })
        .await
    }

    /// The exact profile, charged for being cut.
    async fn pprof_bytes(
        &self,
        caller: &Caller,
        question: PprofQuestion,
    ) -> Result<Answer<(Vec<u8>, Charge)>, StatusError> {
        let PprofQuestion { selection, filter, go_pgo, .. } = question;
        let whole: Answer<Vec<u8>> = self.whole(caller, PartialQuery::Pprof { selection, filter, go_pgo }).await?;
        let charge = charge_profile_cut(&whole.value).await;
        Ok(whole.map(|bytes| (bytes, charge)))
    }

    /// Totals over time.
    pub(crate) async fn series(
        &self,
        caller: &Caller,
        input: &SeriesInput,
    ) -> Result<Answer<Vec<types::Series>>, StatusError> {
        let question = self.check(caller, |checker| checker.series(input))?;
        let Some(question) = question else { return Ok(Answer::default()) };
        let whole = self.time_series(caller, question.query.clone()).await?;
        cut_and_render(whole, move |whole| Ok(series::render(whole, &question))).await
    }

    /// Exact sums over time, by group.
    pub(crate) async fn sums(
        &self,
        caller: &Caller,
        input: &SeriesInput,
    ) -> Result<Answer<Vec<PartialTimeSeries>>, StatusError> {
        let question = self.check(caller, |checker| checker.series(input))?;
        let Some(question) = question else { return Ok(Answer::default()) };
        self.time_series(caller, question.query).await
    }

    /// Profiles or spans by time and value.
    pub(crate) async fn heatmap(
        &self,
        caller: &Caller,
        input: &HeatmapInput,
    ) -> Result<Answer<Vec<types::HeatmapSeries>>, StatusError> {
        let question = self.check(caller, |checker| checker.heatmap(input))?;
        let Some(question) = question else { return Ok(Answer::default()) };
        let whole: Answer<Vec<HeatmapDots>> = self.whole(caller, PartialQuery::Heatmap(question.query.clone())).await?;
        cut_and_render(whole, move |groups| heatmap::render(&groups, &question)).await
    }

    /// First and last profile that has not passed its retention; `None` when there are none.
    pub(crate) async fn time_span(&self, caller: &Caller) -> Result<Answer<Option<TimeSpan>>, StatusError> {
        let Ok([tenant]) = <&[TenantId; 1]>::try_from(caller.tenants.as_slice()) else {
            let count = caller.tenants.len();
            return Err(StatusError::invalid_argument(format!(
                "profile stats take exactly one tenant, the request names {count}"
            )));
        };
        let range = self.now().kept(self.limits_of(tenant).retention_period);
        let selection = Selection { profile_type: None, selector: Selector::default(), range };
        let whole: Answer<Option<TimeSpan>> = self.whole(caller, PartialQuery::TimeSpan(selection)).await?;
        // Where data past its retention still lies, it must not show.
        Ok(whole.map(|span| span.map(|span| TimeSpan { min: span.min.max(range.start_ns()), ..span })))
    }

    /// Exact totals over time of a checked question.
    pub(crate) async fn time_series(
        &self,
        caller: &Caller,
        query: TimeSeriesQuery,
    ) -> Result<Answer<Vec<PartialTimeSeries>>, StatusError> {
        self.whole(caller, PartialQuery::TimeSeries(query)).await
    }

    /// Names or values of labels, of a checked question.
    pub(crate) async fn strings(
        &self,
        caller: &Caller,
        query: PartialQuery,
    ) -> Result<Answer<BTreeSet<String>>, StatusError> {
        self.whole(caller, query).await
    }
}

/// Nodes that a cut leaves; `None` cuts nothing.
fn max_nodes(question: Option<&TreeQuestion>) -> Option<usize> {
    question.and_then(|question| question.max_nodes.0)
}
