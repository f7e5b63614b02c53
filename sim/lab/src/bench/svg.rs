//! Draws small SVG pictures for documents: curves in panels, and a chart of throughput against latency. The pictures have
//! colours for light and dark pages.
//!
//! `redlatch bench growth` draws the panels, one for each curve. `redlatch bench --beside` draws the chart.

/// Light colours first, then dark ones.
const STYLE: &str = r#"svg { font: 12px system-ui, -apple-system, "Segoe UI", "DejaVu Sans", sans-serif; }
.paper { fill: #fbfbfa; stroke: #dcdcd6; } .axis { stroke: #dcdcd6; }
.title { fill: #1d1f24; font-weight: 600; } .value { fill: #1d1f24; } .soft { fill: #666b75; }
.curve { fill: none; stroke: #3a6fc4; stroke-width: 2; } .point { fill: #3a6fc4; }
.other .curve { stroke: #c2701c; stroke-dasharray: 6 4; } .other .point { fill: #c2701c; }
@media (prefers-color-scheme: dark) {
  .paper { fill: #14161b; stroke: #2b2f38; } .axis { stroke: #2b2f38; }
  .title, .value { fill: #e8e9ec; } .soft { fill: #9aa0ac; } .curve { stroke: #7fa8ee; } .point { fill: #7fa8ee; }
}"#;

// All sizes and positions are in pixels.
const PANEL_WIDTH: f64 = 360.0;
const PANEL_HEIGHT: f64 = 130.0;
/// The margin to the left and right of a curve. It has room for half of the label that is centred on an end point.
const SIDE: f64 = 45.0;
const TITLE_Y: f64 = 22.0;
/// The highest point of a curve, from the top of its panel.
const TOP: f64 = 52.0;
/// The position of the value 0, from the top of the panel.
const BOTTOM: f64 = 104.0;
/// From a point up to its text.
const VALUE_GAP: f64 = 8.0;
/// From the axis down to its text.
const AXIS_GAP: f64 = 16.0;
/// The height of the chart, and the edges of its plot.
const CHART_HEIGHT: f64 = 340.0;
const PLOT_LEFT: f64 = 70.0;
const PLOT_RIGHT: f64 = 680.0;
const PLOT_TOP: f64 = 48.0;
const PLOT_BOTTOM: f64 = 290.0;
/// From the middle of a text down to its baseline.
const BASELINE: f64 = 4.0;

/// A throughput in operations per second, and its latency.
#[derive(Clone, Copy)]
pub(super) struct ChartPoint {
    pub(super) rate: f64,
    pub(super) ms: f64,
}

struct Pixel {
    x: f64,
    y: f64,
}

/// One system in the chart.
pub(super) struct ChartSeries {
    pub(super) name: &'static str,
    /// One point of the line for each label.
    pub(super) points: Vec<ChartPoint>,
    /// The single measurements.
    pub(super) samples: Vec<ChartPoint>,
}

/// A curve with its title.
pub(super) struct Curve {
    pub(super) title: &'static str,
    /// One value for each label on the axis. A missing value has no point.
    pub(super) values: Vec<Option<f64>>,
}

/// Draws each curve in a panel, two panels in a row. `axis` and `labels` describe the horizontal axis.
pub(super) fn draw(axis: &str, labels: &[String], curves: &[Curve]) -> String {
    let mut panels = String::new();
    let mut height = 0.0;
    for row in curves.chunks(2) {
        for (curve, x) in row.iter().zip([0.0, PANEL_WIDTH]) {
            let panel = panel(axis, labels, curve);
            panels += &format!("<g transform=\"translate({x} {height})\">\n{panel}</g>\n");
        }
        height += PANEL_HEIGHT;
    }
    picture(height, &panels)
}

/// Draws two systems. `labels` name the load at each point.
pub(super) fn throughput_and_latency(labels: &[String], both: &[ChartSeries; 2]) -> String {
    let scale = Scale::of(both);
    let mut chart = scale.grid();
    chart += &text("title", "start", SIDE / 2.0, TITLE_Y, "Latency (p50) against throughput");
    let caption = "appends per second; lower right is better; pale dots are single measurements";
    chart += &text("soft", "middle", PANEL_WIDTH, CHART_HEIGHT - VALUE_GAP * 1.5, caption);
    for (series, (class, legend_x)) in both.iter().zip([("own", PLOT_RIGHT - 150.0), ("other", PLOT_RIGHT - 30.0)]) {
        let line = Vec::from_iter(
            series.points.iter().map(|it| scale.pixel_of(*it)).map(|Pixel { x, y }| format!("{x:.1} {y:.1}")),
        );
        let legend = format!("M{} {}h-26", legend_x - VALUE_GAP, TITLE_Y - BASELINE);
        chart += &format!("<g class=\"{class}\">\n<path class=\"curve\" d=\"{legend}M{}\"/>\n", line.join("L"));
        for (points, attributes) in [(&series.samples, "r=\"3\" opacity=\"0.3\""), (&series.points, "r=\"4\"")] {
            for Pixel { x, y } in points.iter().map(|it| scale.pixel_of(*it)) {
                chart += &format!("<circle class=\"point\" cx=\"{x:.1}\" cy=\"{y:.1}\" {attributes}/>\n");
            }
        }
        chart += &text("value", "start", legend_x, TITLE_Y, series.name);
        chart += "</g>\n";
    }
    for ((label, own), other) in labels.iter().zip(&both[0].points).zip(&both[1].points) {
        // Both systems share each label. The lines rise to the right, so there is room for the label above
        // and to the left of both points.
        let Pixel { x, y } = scale.pixel_of(ChartPoint { rate: own.rate.min(other.rate), ms: own.ms.max(other.ms) });
        chart += &text("value", "end", x - BASELINE, y - VALUE_GAP, label);
    }
    picture(CHART_HEIGHT, &chart)
}

/// The axes of the chart. Throughput is linear, and latency is logarithmic.
struct Scale {
    rate_step: f64,
    rate_max: f64,
    ms_min: f64,
    ms_max: f64,
}

impl Scale {
    fn of(both: &[ChartSeries; 2]) -> Scale {
        let all =
            || both.iter().flat_map(|series| series.points.iter().chain(&series.samples)).filter(|it| it.ms > 0.0);
        let rate = all().map(|it| it.rate).fold(1.0, f64::max);
        let rate_step = 10_f64.powf(rate.log10().floor());
        Scale {
            rate_step,
            rate_max: rate * 1.05,
            ms_min: all().map(|it| it.ms).fold(1.0, f64::min) / 1.5,
            ms_max: all().map(|it| it.ms).fold(10.0, f64::max) * 1.5,
        }
    }

    fn pixel_of(&self, ChartPoint { rate, ms }: ChartPoint) -> Pixel {
        let height = (ms / self.ms_min).max(1.0).log(self.ms_max / self.ms_min);
        Pixel {
            x: PLOT_LEFT + (PLOT_RIGHT - PLOT_LEFT) * rate / self.rate_max,
            y: PLOT_BOTTOM - (PLOT_BOTTOM - PLOT_TOP) * height,
        }
    }

    fn grid(&self) -> String {
        let mut grid = String::new();
        for rate in (0..=10).map(|it| f64::from(it) * self.rate_step).filter(|it| *it <= self.rate_max) {
            let x = self.pixel_of(ChartPoint { rate, ms: self.ms_min }).x;
            grid += &format!("<path class=\"axis\" d=\"M{x:.1} {PLOT_TOP}V{PLOT_BOTTOM}\"/>\n");
            grid += &text("soft", "middle", x, PLOT_BOTTOM + AXIS_GAP, &format!("{rate:.0}"));
        }
        let lines = [0.1, 0.3, 1.0, 3.0, 10.0, 30.0, 100.0, 300.0, 1_000.0, 3_000.0];
        for ms in lines.into_iter().filter(|ms| (self.ms_min..=self.ms_max).contains(ms)) {
            let y = self.pixel_of(ChartPoint { rate: 0.0, ms }).y;
            grid += &format!("<path class=\"axis\" d=\"M{PLOT_LEFT} {y:.1}H{PLOT_RIGHT}\"/>\n");
            grid += &text("soft", "end", PLOT_LEFT - VALUE_GAP, y + BASELINE, &format!("{ms} ms"));
        }
        grid
    }
}

fn picture(height: f64, content: &str) -> String {
    let width = 2.0 * PANEL_WIDTH;
    format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {width} {height}\" width=\"{width}\" \
         height=\"{height}\" role=\"img\">\n<style>\n{STYLE}\n</style>\n\
         <rect class=\"paper\" width=\"{width}\" height=\"{height}\"/>\n{content}</svg>\n"
    )
}

fn panel(axis: &str, labels: &[String], curve: &Curve) -> String {
    let steps = u32::try_from(labels.len().saturating_sub(1)).unwrap_or(u32::MAX);
    let step = (PANEL_WIDTH - 2.0 * SIDE) / f64::from(steps.max(1));
    let values = curve.values.iter().flatten();
    let highest = values.copied().fold(f64::MIN_POSITIVE, f64::max);
    let mut panel = text("title", "start", SIDE / 2.0, TITLE_Y, curve.title);
    let from = SIDE / 2.0;
    let to = PANEL_WIDTH - SIDE / 2.0;
    panel += &format!("<path class=\"axis\" d=\"M{from} {BOTTOM}H{to}\"/>\n");
    let mut line = Vec::new();
    let mut points = String::new();
    for ((number, label), value) in (0_u32..).zip(labels).zip(&curve.values) {
        let x = SIDE + step * f64::from(number);
        points += &text("soft", "middle", x, BOTTOM + AXIS_GAP, label);
        let Some(value) = value else { continue };
        let y = BOTTOM - (BOTTOM - TOP) * value / highest;
        line.push(format!("{x:.1} {y:.1}"));
        points += &format!("<circle class=\"point\" cx=\"{x:.1}\" cy=\"{y:.1}\" r=\"3\"/>\n");
        points += &text("value", "middle", x, y - VALUE_GAP, &super::number(*value));
    }
    if !line.is_empty() {
        panel += &format!("<path class=\"curve\" d=\"M{}\"/>\n", line.join("L"));
    }
    panel + &points + &text("soft", "end", PANEL_WIDTH - SIDE / 2.0, TITLE_Y, axis)
}

fn text(class: &str, anchor: &str, x: f64, y: f64, content: &str) -> String {
    format!("<text class=\"{class}\" text-anchor=\"{anchor}\" x=\"{x:.1}\" y=\"{y:.1}\">{content}</text>\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn drawn(values: &[Option<f64>]) -> String {
        let curve = Curve { title: "memory", values: values.to_vec() };
        draw("actions", &["10".to_owned(), "100".to_owned()], &[curve])
    }

    #[test]
    fn draws_a_point_and_a_text_for_each_value() {
        let picture = drawn(&[Some(5.0), Some(250.0)]);
        assert_eq!(picture.matches("<circle").count(), 2);
        for text in [">memory<", ">actions<", ">10<", ">100<", ">5.00<", ">250<"] {
            assert!(picture.contains(text), "{text} is missing: {picture}");
        }
        assert!(picture.contains("prefers-color-scheme: dark"));
    }

    #[test]
    fn the_chart_has_every_measurement_inside_its_plot() {
        let series = |name, rate, ms| ChartSeries {
            name,
            points: vec![ChartPoint { rate, ms }],
            samples: vec![ChartPoint { rate: 0.0, ms: 0.0 }],
        };
        let both = [series("fast", 12_000.0, 0.2), series("slow", 30.0, 900.0)];
        let [fast, slow] = [0, 1].map(|it| Scale::of(&both).pixel_of(both[it].points[0]));
        assert!(
            [PLOT_LEFT, slow.x, fast.x, PLOT_RIGHT].is_sorted() && [PLOT_TOP, slow.y, fast.y, PLOT_BOTTOM].is_sorted()
        );
        let chart = throughput_and_latency(&["1 client".to_owned()], &both);
        assert_eq!(chart.matches("<circle").count(), 4);
        assert!(chart.contains(">slow<") && chart.contains(">1 client<") && !chart.contains("inf"), "{chart}");
    }

    #[test]
    fn a_missing_value_has_no_point() {
        assert_eq!(drawn(&[None, Some(1.0)]).matches("<circle").count(), 1);
        let empty = drawn(&[None, None]);
        assert!(!empty.contains("<circle") && !empty.contains("NaN"));
    }
}
