//! The bar chart at the top of `docs/reference/performance.md`.

use clap::ValueEnum as _;

use super::against_fastest;
use crate::plan::Part;
use crate::results::Results;

const LINE_HEIGHT: u32 = 22;
const BARS_LEFT: f64 = 280.0;
const BAR_WIDTH_MAX: f64 = 350.0;

/// The width of a ratio of 1, unless a bar would get too long.
const UNIT_WIDTH_MAX: f64 = 80.0;

/// An SVG image of FerryMQ's ratio to the fastest other broker in each workload, if there is such a ratio.
pub(crate) fn chart(results: &Results) -> Option<String> {
    let bars_of = |part: Part| {
        let bar = move |workload| Some((workload, against_fastest(results, part, workload)?));
        part.workloads().filter_map(bar)
    };
    let parts = || Part::value_variants().iter().copied();
    let ratios = parts().flat_map(bars_of).map(|(_, (_, ratio))| ratio);
    let unit = (BAR_WIDTH_MAX / ratios.reduce(f64::max)?).min(UNIT_WIDTH_MAX);

    let (mut lines, mut y) = (Vec::new(), 32);
    for part in parts().filter(|part| bars_of(*part).next().is_some()) {
        y += LINE_HEIGHT;
        let title = part.title();
        lines.push(format!(
            r#"<text x="12" y="{y}" font-weight="bold">{title}</text>"#
        ));
        for (workload, (fastest, ratio)) in bars_of(part) {
            y += LINE_HEIGHT;
            let (title, fastest, top, width) =
                (workload.title, fastest.title(), y - 12, ratio * unit);
            let colour = if ratio < 1.0 { "#d6604d" } else { "#2166ac" };
            let label = BARS_LEFT + width.max(unit) + 8.0;
            lines.push(format!(
                "<text x=\"24\" y=\"{y}\">{title}</text>\
                 <rect x=\"{BARS_LEFT}\" y=\"{top}\" width=\"{width:.0}\" height=\"15\" fill=\"{colour}\"/>\
                 <text x=\"{label:.0}\" y=\"{y}\">{ratio:.2} × {fastest}</text>"
            ));
        }
    }
    let (lines, equal, bottom, height) = (lines.join("\n"), BARS_LEFT + unit, y + 12, y + 28);
    Some(format!(
        r##"<svg xmlns="http://www.w3.org/2000/svg" width="760" height="{height}" font-family="sans-serif" font-size="13">
<rect width="100%" height="100%" fill="#fff"/>
<text x="12" y="22" font-size="15">FerryMQ's rate over that of the fastest broker measured (dashed line: equal)</text>
{lines}
<path d="M{equal:.0} 56V{bottom}" stroke="#000" stroke-dasharray="3"/>
</svg>
"##
    ))
}
