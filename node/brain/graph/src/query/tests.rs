//! Tests of the queries, on a small shop.

use redlatch_brain_model::{BrainAnswer, Confidence, Context, HitKind, Impact, LimitKind, North, Request, Seek};

use crate::Error;
use crate::testing::Project;

const TAX: &str = "RATE = 19\n\ndef round_half(x):\n    return x\n\ndef add_tax(price):\n    return round_half(price * RATE)\n\ndef tax_label():\n    return 'VAT'\n";

fn shop() -> Project {
    let project = Project::new();
    let files = [
        ("shop/tax.py", TAX),
        ("shop/cart.py", "from .tax import add_tax\n\ndef cart_total(items):\n    return add_tax(sum(items))\n"),
        ("shop/order.py", "from .cart import cart_total\n\ndef place_order(items):\n    return cart_total(items)\n"),
        ("shop/web.py", "from .order import place_order\n\ndef post_order():\n    place_order([])\n"),
        ("shop/main.py", "from .web import post_order\n\ndef main():\n    post_order()\n"),
        ("shop/label.py", "from .tax import tax_label\n\ndef main():\n    print(tax_label())\n"),
        ("shop/mail.py", "def send(to):\n    \"\"\"Retries a failed delivery.\"\"\"\n"),
        ("tests/test_tax.py", "from shop.tax import add_tax\n\ndef test_adds():\n    assert add_tax(1)\n"),
        ("manual/prices.md", "# Prices\n\nCall `add_tax()`.\n\n## Refunds\n\nA refund takes a week.\n"),
    ];
    project.commit("Begin", &files);
    project.commit("Follow the new legislation", &[("shop/tax.py", &format!("{TAX}\n")), ("rates.toml", "vat = 19")]);
    project
}

fn seek(project: &Project, words: &str) -> BrainAnswer {
    project.view(&project.snapshot()).seek(&Seek { words: words.to_owned(), limit: None }).unwrap()
}

fn impact(project: &Project, target: &str) -> BrainAnswer {
    project.view(&project.snapshot()).impact(&Impact { target: target.to_owned(), limit: None }).unwrap()
}

fn context(project: &Project, anchor: &str, budget: Option<u32>) -> BrainAnswer {
    project.view(&project.snapshot()).context(&Context { anchors: vec![anchor.to_owned()], budget }).unwrap()
}

/// Kind, path and hops of each hit, sorted.
fn listed(answer: &BrainAnswer) -> Vec<String> {
    let line =
        |it: &redlatch_brain_model::Hit| format!("{} {} {}", it.kind.word(), it.anchor.path, it.hops.unwrap_or(0));
    let mut lines: Vec<String> = answer.hits.iter().map(line).collect();
    lines.sort();
    lines
}

fn has_limit(answer: &BrainAnswer, kind: LimitKind) -> bool {
    answer.limits.iter().any(|it| it.kind == kind)
}

#[test]
fn seek_acts_on_a_name_with_one_definition_in_any_spelling_and_on_a_path() {
    let project = shop();
    for words in ["add_tax", "where is AddTax?"] {
        let answer = seek(&project, words);
        assert_eq!(
            (answer.verdict, answer.hits[0].anchor.to_string()),
            (Confidence::Act, "shop/tax.py:6-7".to_owned())
        );
    }
    let answer = seek(&project, "Cart.PY");
    assert_eq!((answer.verdict, answer.hits[0].anchor.to_string()), (Confidence::Act, "shop/cart.py:1-4".to_owned()));
}

#[test]
fn seek_says_when_it_lists_only_the_best_hits() {
    let project = shop();
    let (words, limit) = ("add_tax".to_owned(), Some(1));
    let best = project.view(&project.snapshot()).seek(&Seek { words, limit });
    assert!(has_limit(&best.unwrap(), LimitKind::Truncated));
    assert!(!has_limit(&seek(&project, "add_tax"), LimitKind::Truncated));
}

#[test]
fn seek_finds_stems_sections_and_the_words_of_earlier_commits() {
    let project = shop();
    let first = |words| {
        let answer = seek(&project, words);
        assert_eq!(answer.verdict, Confidence::Verify, "{words}");
        (answer.hits[0].anchor.path.clone(), answer.hits[0].name.clone().unwrap_or_default())
    };
    assert_eq!(first("retry deliveries"), ("shop/mail.py".to_owned(), "send".to_owned()));
    assert_eq!(first("refund week"), ("manual/prices.md".to_owned(), "Refunds".to_owned()));
    assert_eq!(first("follow legislation").0, "shop/tax.py");
    assert_eq!(first("improve send").0, "shop/mail.py");
}

#[test]
fn seek_does_not_act_on_an_ambiguous_name() {
    let answer = seek(&shop(), "main");
    assert!(answer.verdict == Confidence::Verify && has_limit(&answer, LimitKind::AmbiguousName));
}

#[test]
fn seek_abstains_on_foreign_words_and_on_an_unknown_name_of_known_words() {
    let project = shop();
    for words in ["rotate the kubernetes ingress certificate order", "tax_total", "?!"] {
        let answer = seek(&project, words);
        assert_eq!((answer.verdict, answer.hits.len()), (Confidence::Abstain, 0), "{words}");
    }
    let guessed = seek(&project, "rotate the kubernetes ingress certificate order");
    assert!((1..=3).contains(&guessed.weak_hits.len()), "{guessed:?}");
    assert!(seek(&project, "add_tax").weak_hits.is_empty());
}

#[test]
fn refuses_an_empty_or_endless_question() {
    let project = shop();
    let snapshot = project.snapshot();
    for (words, limit) in [(" ".to_owned(), None), ("a ".repeat(5_000), None), ("tax".to_owned(), Some(0))] {
        assert!(matches!(project.view(&snapshot).seek(&Seek { words, limit }), Err(Error::Invalid(_))));
    }
}

#[test]
fn north_names_the_query_that_reads_its_anchors() {
    let project = shop();
    let snapshot = project.snapshot();
    let view = project.view(&snapshot);
    let north = view.north(&North { task: "Let cart_total ignore gifts".to_owned() }).unwrap();
    let Some(Request::Context(next)) = &north.next else { panic!("{north:?}") };
    assert_eq!(view.context(next).unwrap().hits[0].anchor, north.hits[0].anchor);
}

#[test]
fn impact_follows_a_private_function_through_its_callers_for_three_hops() {
    let answer = impact(&shop(), "round_half");
    let expected = [
        "co_change rates.toml 0",
        "dependant shop/cart.py 1",
        "dependant shop/order.py 2",
        "dependant shop/web.py 3",
        "document manual/prices.md 1",
        "target shop/tax.py 0",
        "test tests/test_tax.py 1",
    ];
    assert_eq!(listed(&answer), expected);
    let cart = answer.hits.iter().find(|it| it.anchor.path == "shop/cart.py").unwrap();
    assert_eq!((cart.name.as_deref(), cart.reason.as_str()), (Some("cart_total"), "uses add_tax of shop/tax.py"));
}

#[test]
fn an_empty_impact_never_says_act() {
    let answer = impact(&shop(), "shop/mail.py");
    assert_eq!((answer.verdict, answer.hits.len()), (Confidence::Verify, 1));
    assert!(has_limit(&answer, LimitKind::NamesOnly));
    assert_eq!(impact(&shop(), "no_such_thing").verdict, Confidence::Abstain);
}

#[test]
fn impact_of_two_commits_follows_only_the_changed_symbols_unless_other_lines_change() {
    let project = shop();
    let reached = |project: &Project| {
        Vec::from_iter(listed(&impact(project, "HEAD~..HEAD")).into_iter().filter(|it| it.ends_with(" 1")))
    };
    project.commit(
        "Rename",
        &[
            ("shop/tax.py", &TAX.replace("VAT", "Tax").replace("\n\n", "\n\n# A remark.\n\n")),
            (".gitattributes", "* -diff"),
        ],
    );
    assert_eq!(reached(&project), ["dependant shop/label.py 1"]);
    project.commit("Exit", &[("shop/tax.py", &format!("exit()\n{}", TAX.replace("VAT", "Tax")))]);
    assert!(reached(&project).contains(&"dependant shop/cart.py 1".to_owned()));
}

#[test]
fn impact_names_the_users_of_a_deleted_file() {
    let project = shop();
    project.git(&["rm", "--quiet", "shop/cart.py"]);
    project.commit("Remove the cart", &[]);
    let answer = impact(&project, "HEAD~..HEAD");
    assert_eq!(answer.hits[0].reason, "deleted");
    assert_eq!(
        (answer.hits[1].anchor.path.as_str(), answer.hits[1].reason.as_str()),
        ("shop/order.py", "uses cart_total, which the change removes")
    );
}

#[test]
fn impact_abstains_if_a_changed_source_file_is_unread_and_says_when_it_lists_only_a_part() {
    let project = shop();
    let snapshot = project.snapshot();
    let part = project.view(&snapshot).impact(&Impact { target: "tax.py".to_owned(), limit: Some(1) }).unwrap();
    assert!(part.hits.len() == 2 && has_limit(&part, LimitKind::Truncated));
    project.commit("Break", &[("shop/tax.py", &"\0\u{1}\u{2}".repeat(99))]);
    assert_eq!(impact(&project, "HEAD~..HEAD").verdict, Confidence::Abstain);
}

#[test]
fn context_has_the_source_and_the_signatures_of_neighbours_and_tests() {
    let answer = context(&shop(), "tax.py:add_tax", None);
    let data = |kind| answer.hits.iter().find(|it| it.kind == kind).and_then(|it| it.data.clone()).unwrap();
    assert_eq!(data(HitKind::Target), "def add_tax(price):\n    return round_half(price * RATE)\n");
    for (kind, signature) in [
        (HitKind::Dependency, "def round_half(x)"),
        (HitKind::Dependant, "def cart_total(items)"),
        (HitKind::Test, "def test_adds()"),
    ] {
        assert!(data(kind).starts_with(signature), "{answer:?}");
    }
}

#[test]
fn context_stays_within_its_budget_and_lists_the_rest() {
    let answer = context(&shop(), "shop/tax.py:1-7", Some(30));
    assert!(answer.hits.iter().filter_map(|it| it.data.as_ref()).map(String::len).sum::<usize>() <= 30);
    assert_eq!(
        [&answer.hits[0].anchor, &answer.omitted[0]].map(ToString::to_string),
        ["shop/tax.py:1-3", "shop/tax.py:4-7"]
    );
}

#[test]
fn other_line_ends_and_a_byte_order_mark_give_the_same_anchor() {
    let project = shop();
    let anchor = |project: &Project| context(project, "shop/tax.py:1-7", None).hits.remove(0).anchor.digest;
    let before = anchor(&project);
    project.commit("Save on Windows", &[("shop/tax.py", &format!("\u{feff}{}", TAX.replace('\n', "\r\n")))]);
    assert_eq!(anchor(&project), before);
}
