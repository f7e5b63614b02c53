//! Draws curves as one small SVG for documents. Each curve has its own panel, and each value is also written as text.
//! The picture has colours for light and dark pages.

/// Light colours first, then dark ones.
const STYLE: &str = r#"svg { font: 12px system-ui, -apple-system, "Segoe UI", "DejaVu Sans", sans-serif; }
.paper { fill: #fbfbfa; stroke: #dcdcd6; } .axis { stroke: #dcdcd6; }
.title { fill: #1d1f24; font-weight: 600; } .value { fill: #1d1f24; } .soft { fill: #666b75; }
.curve { fill: none; stroke: #3a6fc4; stroke-width: 2; } .point { fill: #3a6fc4; }
@media (prefers-color-scheme: dark) {
  .paper { fill: #14161b; stroke: #2b2f38; } .axis { stroke: #2b2f38; }
  .title, .value { fill: #e8e9ec; } .soft { fill: #9aa0ac; } .curve { stroke: #7fa8ee; } .point { fill: #7fa8ee; }
}"#;

// All sizes and positions are in pixels.
const PANEL_WIDTH: f64 = 360.0;
const PANEL_HEIGHT: f64 = 130.0;
/// The space beside a curve. Half of a text at its first or last point fits there.
const SIDE: f64 = 45.0;
const TITLE_Y: f64 = 22.0;
/// The highest point of a curve, from the top of its panel.
const TOP: f64 = 52.0;
/// The value 0, from the top of the panel.
const BOTTOM: f64 = 104.0;
/// From a point up to its text.
const VALUE_GAP: f64 = 8.0;
/// From the axis down to its text.
const AXIS_GAP: f64 = 16.0;

/// A curve with its title.
pub(super) struct Curve {
    pub(super) title: &'static str,
    /// One value for each mark on the axis. A missing value has no point.
    pub(super) values: Vec<Option<f64>>,
}

/// Draws the curves, two in a row. `axis` says what the marks are.
pub(super) fn draw(axis: &str, marks: &[String], curves: &[Curve]) -> String {
    let mut panels = String::new();
    let mut height = 0.0;
    for row in curves.chunks(2) {
        for (curve, x) in row.iter().zip([0.0, PANEL_WIDTH]) {
            let panel = panel(axis, marks, curve);
            panels += &format!("<g transform=\"translate({x} {height})\">\n{panel}</g>\n");
        }
        height += PANEL_HEIGHT;
    }
    let width = 2.0 * PANEL_WIDTH;
    format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {width} {height}\" width=\"{width}\" \
         height=\"{height}\" role=\"img\">\n<style>\n{STYLE}\n</style>\n\
         <rect class=\"paper\" width=\"{width}\" height=\"{height}\"/>\n{panels}</svg>\n"
    )
}

fn panel(axis: &str, marks: &[String], curve: &Curve) -> String {
    let steps = u32::try_from(marks.len().saturating_sub(1)).unwrap_or(u32::MAX);
    let step = (PANEL_WIDTH - 2.0 * SIDE) / f64::from(steps.max(1));
    let values = curve.values.iter().flatten();
    let highest = values.copied().fold(f64::MIN_POSITIVE, f64::max);
    let mut panel = text("title", "start", (SIDE / 2.0, TITLE_Y), curve.title);
    let (from, to) = (SIDE / 2.0, PANEL_WIDTH - SIDE / 2.0);
    panel += &format!("<path class=\"axis\" d=\"M{from} {BOTTOM}H{to}\"/>\n");
    let (mut line, mut points) = (Vec::new(), String::new());
    for ((number, mark), value) in (0_u32..).zip(marks).zip(&curve.values) {
        let x = SIDE + step * f64::from(number);
        points += &text("soft", "middle", (x, BOTTOM + AXIS_GAP), mark);
        let Some(value) = value else { continue };
        let y = BOTTOM - (BOTTOM - TOP) * value / highest;
        line.push(format!("{x:.1} {y:.1}"));
        points += &format!("<circle class=\"point\" cx=\"{x:.1}\" cy=\"{y:.1}\" r=\"3\"/>\n");
        points += &text("value", "middle", (x, y - VALUE_GAP), &super::number(*value));
    }
    if !line.is_empty() {
        panel += &format!("<path class=\"curve\" d=\"M{}\"/>\n", line.join("L"));
    }
    let axis_at = (PANEL_WIDTH - SIDE / 2.0, TITLE_Y);
    panel + &points + &text("soft", "end", axis_at, axis)
}

fn text(class: &str, anchor: &str, (x, y): (f64, f64), content: &str) -> String {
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
    fn a_missing_value_has_no_point() {
        assert_eq!(drawn(&[None, Some(1.0)]).matches("<circle").count(), 1);
        let empty = drawn(&[None, None]);
        assert!(!empty.contains("<circle") && !empty.contains("NaN"));
    }
}
