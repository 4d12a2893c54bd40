//! SVG charts, drawn in a box of 1000 by 100 units that the style sheet stretches.

use askama::Template;

use super::{Html, format};
use crate::monitor::Point;
use crate::runtime::now_ms;

const MINUTE_MS: u64 = 60_000;
/// A longer time without samples is drawn as a gap.
const GAP_MS: u64 = 45_000;
const SPARKLINE_POINTS_MAX: usize = 60;

#[derive(Debug, Default)]
struct Line {
    name: String,
    latest: String,
    path: String,
    area: String,
}

#[derive(Template)]
#[template(path = "chart.html")]
struct Chart<'a> {
    label: &'a str,
    top: String,
    middle: String,
    minutes: u64,
    lines: Vec<Line>,
}

#[derive(Template)]
#[template(path = "sparkline.html")]
struct Sparkline {
    label: String,
    line: Line,
}

#[derive(Template)]
#[template(path = "schedule.html")]
struct Schedule {
    /// Each delay, and its bar's height in pixels.
    bars: Vec<(String, u64)>,
}

struct Axes {
    start_ms: u64,
    minutes: u64,
    top: f64,
}

impl Axes {
    /// The time axis grows to an hour as samples accumulate. The value axis ends at a round number.
    fn fitting<'a>(points: impl Iterator<Item = &'a Point>) -> Self {
        let now = now_ms();
        let (oldest, highest) = points.fold((now, 2.0_f64), |(oldest, highest), point| {
            (oldest.min(point.time_ms), highest.max(point.value))
        });
        let minutes = (now - oldest).div_ceil(MINUTE_MS).clamp(1, 60);
        let magnitude = 10_f64.powf(highest.log10().floor());
        Self {
            start_ms: now.saturating_sub(minutes * MINUTE_MS),
            minutes,
            top: (highest / magnitude).ceil() * magnitude,
        }
    }

    fn x(&self, point: &Point) -> u64 {
        point.time_ms.saturating_sub(self.start_ms) * 1000 / (self.minutes * MINUTE_MS)
    }

    /// Draws every `stride`th point, from right to left so that the newest is included.
    fn draw(&self, points: &[Point], stride: usize) -> Line {
        let mut line = Line::default();
        for run in points.chunk_by(|a, b| b.time_ms.saturating_sub(a.time_ms) <= GAP_MS) {
            let corners = run.iter().rev().step_by(stride).map(|point| {
                format!(
                    "{} {:.1}",
                    self.x(point),
                    100.0 - point.value * 100.0 / self.top
                )
            });
            let corners = corners.collect::<Vec<_>>().join("L");
            line.path += &format!("M{corners}h0");
            line.area += &format!(
                "M{corners}V100H{}Z",
                run.last().map_or(0, |point| self.x(point))
            );
        }
        line
    }
}

/// One line for each named series.
pub(crate) fn lines(label: &str, series: &[(&str, Vec<Point>)]) -> Html {
    let axes = Axes::fitting(series.iter().flat_map(|(_, points)| points));
    let lines = series.iter().map(|(name, points)| {
        let latest = points
            .last()
            .filter(|point| now_ms().saturating_sub(point.time_ms) <= GAP_MS);
        Line {
            name: (*name).to_owned(),
            latest: latest.map_or_else(
                || "no data".to_owned(),
                |point| format::compact(point.value),
            ),
            ..axes.draw(points, 1)
        }
    });
    Html::render(&Chart {
        label,
        top: format::compact(axes.top),
        middle: format::compact(axes.top / 2.0),
        minutes: axes.minutes,
        lines: lines.collect(),
    })
}

/// A sparkline of a count, with its change in words.
pub(crate) fn trend(points: &[Point]) -> Html {
    let (Some(first), Some(last)) = (points.first(), points.last()) else {
        return Html::default();
    };
    let axes = Axes::fitting(points.iter());
    let change = last.value - first.value;
    let label = if change == 0.0 {
        "steady".to_owned()
    } else {
        format!(
            "{}{} in {} min",
            if change > 0.0 { '+' } else { '−' },
            format::compact(change.abs()),
            axes.minutes
        )
    };
    let line = axes.draw(points, points.len().div_ceil(SPARKLINE_POINTS_MAX));
    let caption = super::detail(&label);
    Html::render(&Sparkline { label, line }) + caption
}

/// The delay after each failure, as bars.
pub(crate) fn schedule(delays_ms: &[u64]) -> Html {
    let longest = delays_ms.iter().copied().fold(1, u64::max);
    Html::render(&Schedule {
        bars: delays_ms
            .iter()
            .map(|delay| (format::duration(*delay), 2 + delay * 100 / longest))
            .collect(),
    })
}
