//! Draws a part of a run as an SVG for documents, for `redlatch-trace svg`. The picture has its own background, so it
//! is readable on light and dark pages.
//!
//! Time runs from left to right. The shapes in the lanes are drawn before their texts, and a text is left out if no
//! space is free for it.

use std::fmt::{self, Write};

use redlatch_base::Ignore;

use super::moment::Trouble;
use super::picture::{EventStyle, Message, Picture, PointEvent, Span, SpanKind};

const STYLE: &str = include_str!("still.css");
// All sizes and positions are in pixels.
const WIDTH: f64 = 960.0;
const LANE_NAME_WIDTH: f64 = 84.0;
const AXIS_HEIGHT: f64 = 30.0;
const LANE_HEIGHT: f64 = 52.0;
const MARGIN: f64 = 12.0;
/// Vertical position of a fault's text, from the top of its lane.
const FAULT_TEXT_Y: f64 = 13.0;
/// Vertical position of an event's centre, from the top of its lane.
const EVENT_Y: f64 = 25.0;
/// The least space between two texts.
const TEXT_GAP: f64 = 5.0;
/// The most lines on the time axis.
const AXIS_LINES_MAX: u64 = 8;
/// Average width of a letter.
const LETTER_WIDTH: f64 = 6.4;

/// The part of a run that is drawn.
#[derive(Clone, Debug, Default)]
pub struct Part {
    /// Its beginning, in microseconds.
    pub from_us: u64,
    /// Its end, in microseconds.
    pub to_us: u64,
    /// Names of the lanes, from the top down. Empty means all lanes.
    pub lanes: Vec<String>,
    /// Methods whose calls are drawn.
    pub calls: Vec<String>,
}

/// Draws a part of a picture.
pub fn draw(picture: &Picture, part: &Part) -> String {
    let named = |name: &String| picture.lanes.iter().position(|it| it == name);
    let lanes: Vec<usize> = if part.lanes.is_empty() {
        (0..picture.lanes.len()).collect()
    } else {
        part.lanes.iter().filter_map(named).collect()
    };
    let mut drawing = Drawing { picture, part, lanes, svg: String::new(), used_space: Vec::new() };
    drawing.draw_all();
    drawing.svg
}

struct SpanArea {
    top: f64,
    left: f64,
    right: f64,
}

struct Drawing<'a> {
    picture: &'a Picture,
    part: &'a Part,
    /// The numbers of the lanes that are shown, from the top down.
    lanes: Vec<usize>,
    svg: String,
    /// The space that events and texts already occupy. Each tuple has the y of a text line, the left x and the right x.
    used_space: Vec<(f64, f64, f64)>,
}

impl Drawing<'_> {
    fn draw_all(&mut self) {
        let (picture, part) = (self.picture, self.part);
        let height = AXIS_HEIGHT + LANE_HEIGHT * self.lanes.len() as f64 + MARGIN;
        self.draw_background(height);
        self.draw_lane_names();
        let is_visible = |from, to| to >= part.from_us && from <= part.to_us;
        let events = picture.events.iter().filter(|event| is_visible(event.at_us, event.at_us));
        let (failures, mut events): (Vec<&PointEvent>, Vec<&PointEvent>) =
            events.partition(|it| it.style == EventStyle::Failure);
        failures.iter().for_each(|it| self.draw_failure(it));
        self.draw_axis(height);
        let spans = picture.spans.iter();
        let spans: Vec<&Span> = spans.filter(|span| is_visible(span.from_us, span.to_us)).collect();
        let (terms, troubles): (Vec<&Span>, Vec<&Span>) =
            spans.into_iter().partition(|span| matches!(span.what, SpanKind::Leads(_)));
        events.sort_by_key(|it| it.style);
        troubles.iter().for_each(|it| self.draw_fault(it));
        terms.iter().for_each(|it| self.draw_term(it));
        let calls = picture.messages.iter();
        let calls =
            calls.filter(|message| part.calls.contains(&message.call) && is_visible(message.sent_us, message.heard_us));
        calls.for_each(|it| self.draw_message(it));
        events.iter().for_each(|it| self.draw_event(it));
        // The events are sorted by rising importance. Go backwards, so that the most important label gets its place
        // first.
        events.iter().rev().for_each(|it| self.write_label(it));
        terms.iter().for_each(|span| self.write_span_text(span, "in-term"));
        troubles.iter().for_each(|span| self.write_span_text(span, "fault-word"));
        self.add_element(format_args!("</svg>"));
    }

    fn draw_background(&mut self, height: f64) {
        self.add_element(format_args!(
            r#"<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height}" width="{WIDTH}" height="{height}" role="img">"#
        ));
        self.add_element(format_args!("<style>\n{STYLE}</style>"));
        self.add_element(format_args!(r#"<rect class="paper" width="{WIDTH}" height="{height}" rx="8"/>"#));
    }

    fn draw_lane_names(&mut self) {
        for (row, lane) in self.lanes.clone().into_iter().enumerate() {
            let y = AXIS_HEIGHT + LANE_HEIGHT * row as f64;
            if row % 2 == 0 {
                self.add_element(format_args!(
                    r#"<rect class="band" x="1" y="{y}" width="{}" height="{LANE_HEIGHT}"/>"#,
                    WIDTH - 2.0
                ));
            }
            let (x, y) = (MARGIN + 4.0, y + EVENT_Y + 4.0);
            let name = Escaped(&self.picture.lanes[lane]);
            self.add_element(format_args!(r#"<text class="name" x="{x}" y="{y}">{name}</text>"#));
        }
    }

    fn draw_axis(&mut self, height: f64) {
        let span = (self.part.to_us - self.part.from_us).max(1);
        // Space the lines by the smallest of 1, 2, 5, 10, 20, 50 … microseconds that does not give too many lines.
        let steps = (0..18).flat_map(|power| [1, 2, 5].map(|it| it * 10_u64.pow(power)));
        let mut fitting = steps.filter(|step| span / step <= AXIS_LINES_MAX);
        let step = fitting.next().unwrap_or(span);
        let line_times = (self.part.from_us.div_ceil(step)..).map(|it| it * step);
        for at_us in line_times.take_while(|it| *it <= self.part.to_us) {
            let (x, bottom) = (self.x_at(at_us), height - MARGIN);
            self.add_element(format_args!(r#"<path class="axis" d="M{x:.1} {}V{bottom}"/>"#, AXIS_HEIGHT - 5.0));
            let seconds = format!("{} s", at_us as f64 / 1e6);
            self.write_text(&seconds, "soft", x + 3.0, WIDTH, AXIS_HEIGHT - 9.0);
        }
    }

    /// Draws the end of a failed run through all lanes, with the reason beside it if there is room.
    fn draw_failure(&mut self, event: &PointEvent) {
        let (x, height) = (self.x_at(event.at_us), LANE_HEIGHT * self.lanes.len() as f64);
        self.add_element(format_args!(r#"<path class="failure" d="M{x:.1} {AXIS_HEIGHT}v{height}"/>"#));
        let left = x - width(&event.label);
        self.write_text(&event.label, "failure-word", left, WIDTH, AXIS_HEIGHT - 9.0);
    }

    fn draw_fault(&mut self, span: &Span) {
        let Some(SpanArea { top, left, right }) = self.span_area(span) else {
            return;
        };
        let is_down = span.what == SpanKind::Trouble(Trouble::Down);
        let (class, width) = (if is_down { "down" } else { "fault" }, right - left);
        self.add_element(format_args!(
            r#"<rect class="{class}" x="{left:.1}" y="{top}" width="{width:.1}" height="{LANE_HEIGHT}"/>"#
        ));
    }

    fn draw_term(&mut self, span: &Span) {
        let (Some(SpanArea { top, left, right }), SpanKind::Leads(term)) = (self.span_area(span), span.what) else {
            return;
        };
        let (y, width, tint) = (top + EVENT_Y - 7.0, right - left, term % 4);
        self.add_element(format_args!(
            r#"<rect class="term t{tint}" x="{left:.1}" y="{y}" width="{width:.1}" height="14" rx="3"/>"#
        ));
    }

    /// Writes the text of a span, or its short form, if it fits into the span.
    fn write_span_text(&mut self, span: &Span, class: &str) {
        let Some(SpanArea { top, left, right }) = self.span_area(span) else {
            return;
        };
        let (y, short) = match span.what {
            SpanKind::Leads(term) => (top + EVENT_Y + 4.0, term.to_string()),
            SpanKind::Trouble(_) => (top + FAULT_TEXT_Y, span.what.word().to_owned()),
        };
        if !self.write_text(&span.text, class, left + 5.0, right, y) {
            self.write_text(&short, class, left + 5.0, right, y);
        }
    }

    fn draw_message(&mut self, message: &Message) {
        let (Some(from), Some(to)) = (self.lane_top(message.from), self.lane_top(message.to)) else {
            return;
        };
        let (x1, x2) = (self.x_at(message.sent_us), self.x_at(message.heard_us));
        let (y1, y2) = (from + EVENT_Y, to + EVENT_Y);
        self.add_element(format_args!(r#"<path class="message" d="M{x1:.1} {y1}L{x2:.1} {y2}"/>"#));
    }

    fn draw_event(&mut self, event: &PointEvent) {
        let Some(top) = self.lane_top(event.lane) else {
            return;
        };
        let (x, y, class) = (self.x_at(event.at_us), top + EVENT_Y, event.style.word());
        let shape = match event.style {
            EventStyle::Note => circle(x, y, 2.0),
            EventStyle::Vote => circle(x, y, 3.5),
            EventStyle::Marker => circle(x, y, 5.0),
            EventStyle::Fault => format!("M{:.1} {}h10l-5 9z", x - 5.0, y - 4.0),
            EventStyle::Latch => format!("M{x:.1} {}l7 7l-7 7l-7 -7z", y - 7.0),
            EventStyle::Leaf => format!("M{x:.1} {}v5", top + LANE_HEIGHT - 6.0),
            EventStyle::Life => format!("M{x:.1} {}v{}", top + 2.0, LANE_HEIGHT - 4.0),
            EventStyle::Failure => return,
        };
        self.add_element(format_args!(r#"<path class="{class}" d="{shape}"/>"#));
        if !matches!(event.style, EventStyle::Leaf | EventStyle::Life | EventStyle::Note) {
            self.used_space.push((y + 4.0, x - 5.0, x + 5.0));
        }
    }

    /// Writes the label of an event beside it, if the place is free.
    fn write_label(&mut self, event: &PointEvent) {
        let Some(top) = self.lane_top(event.lane) else {
            return;
        };
        let x = self.x_at(event.at_us);
        let (x, y) = match event.style {
            EventStyle::Latch => (x - 6.0, top + FAULT_TEXT_Y),
            EventStyle::Leaf | EventStyle::Marker => (x - 3.0, top + LANE_HEIGHT - 9.0),
            _ => (x + 10.0, top + EVENT_Y + 4.0),
        };
        let class = format!("{}-word", event.style.word());
        self.write_text(&event.label, &class, x, x + width(&event.label), y);
    }

    /// Writes a text at height `y`, at the first free place between `left` and `right`. Returns whether it has fitted.
    fn write_text(&mut self, text: &str, class: &str, left: f64, right: f64, y: f64) -> bool {
        // Go through the occupied places at this height from left to right, and move the text past each that it
        // touches.
        let mut occupied: Vec<_> = self.used_space.iter().filter(|it| it.0 == y).collect();
        occupied.sort_by(|one, other| one.1.total_cmp(&other.1));
        let (width, mut x) = (width(text), left);
        for (_, from, to) in occupied {
            if *from < x + width + TEXT_GAP && to + TEXT_GAP > x {
                x = to + TEXT_GAP;
            }
        }
        let fits = !text.is_empty() && x + width <= right.min(WIDTH - 4.0);
        if fits {
            self.used_space.push((y, x, x + width));
            let text = Escaped(text);
            self.add_element(format_args!(r#"<text class="{class}" x="{x:.1}" y="{y}">{text}</text>"#));
        }
        fits
    }

    /// `None` if the span's lane is not shown.
    fn span_area(&self, span: &Span) -> Option<SpanArea> {
        let left = self.x_at(span.from_us.max(self.part.from_us));
        let right = self.x_at(span.to_us.min(self.part.to_us));
        Some(SpanArea { top: self.lane_top(span.lane)?, left, right: right.max(left + 1.5) })
    }

    fn lane_top(&self, lane: usize) -> Option<f64> {
        let row = self.lanes.iter().position(|it| *it == lane)?;
        Some(AXIS_HEIGHT + LANE_HEIGHT * row as f64)
    }

    fn x_at(&self, at_us: u64) -> f64 {
        let Part { from_us, to_us, .. } = self.part;
        let share = (at_us as f64 - *from_us as f64) / (to_us - from_us).max(1) as f64;
        LANE_NAME_WIDTH + share.clamp(0.0, 1.0) * (WIDTH - LANE_NAME_WIDTH - MARGIN)
    }

    fn add_element(&mut self, element: fmt::Arguments<'_>) {
        writeln!(self.svg, "{element}").ignore("writing to a string cannot fail");
    }
}

/// The SVG path of a circle, made of two half arcs.
fn circle(x: f64, y: f64, radius: f64) -> String {
    let (left, diameter) = (x - radius, 2.0 * radius);
    format!("M{left:.1} {y}a{radius} {radius} 0 1 1 {diameter} 0a{radius} {radius} 0 1 1 -{diameter} 0")
}

/// The approximate width of a text.
fn width(text: &str) -> f64 {
    text.chars().count() as f64 * LETTER_WIDTH
}

/// Text of a trace, escaped for the picture.
struct Escaped<'a>(&'a str);

impl fmt::Display for Escaped<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for letter in self.0.chars() {
            match letter {
                '<' => f.write_str("&lt;")?,
                '&' => f.write_str("&amp;")?,
                _ if letter.is_control() => f.write_char(' ')?,
                _ => f.write_char(letter)?,
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trace::line;

    #[test]
    fn escapes_the_text_of_a_trace() {
        let trace = "1 <b> starts\n1 <b> exits: <i>&\u{1}\n900 world note <script>\n";
        let picture = Picture::of(&line::read(trace).expect("a trace"));
        let part = Part { to_us: 900, ..Part::default() };
        let svg = draw(&picture, &part);
        assert!(svg.contains("&lt;b>") && svg.contains("&lt;i>&amp; "), "{svg}");
        for markup in ["<b>", "<i>", "<script>", "\u{1}"] {
            assert!(!svg.contains(markup), "{markup}");
        }
    }

    #[test]
    fn only_the_lanes_that_were_asked_for_are_drawn() {
        let trace = "1 n1 starts\n1 n2 starts\n5 n1 leads term 1\n9 n2 runs\n";
        let picture = Picture::of(&line::read(trace).expect("a trace"));
        let part = Part { to_us: 9, lanes: vec!["n2".into()], ..Part::default() };
        let svg = draw(&picture, &part);
        assert!(svg.contains(">n2<") && !svg.contains(">n1<") && !svg.contains("leads term"));
    }
}
