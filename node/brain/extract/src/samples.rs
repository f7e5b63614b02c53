//! Sample files for this crate's tests: source code in each language, and builders of Office and PDF documents.

use std::io::{Cursor, Write};

use redlatch_brain_model::{Extraction, Extractor};
use zip::ZipWriter;
use zip::write::SimpleFileOptions;

use crate::InProcessExtractor;

pub(crate) const RUST: &str = "mod wire;
use crate::store::{self, Store, disk::{load as read}, all::*};
const LIMIT: u8 = 1;
/// How fast.
#[derive(Clone)]
enum Mode { Fast, Slow }

pub fn open(
    config: &Config,
    done: fn(),
) -> Mode {
    let parse = parse(config.path).map(convert);
    if let Some(client) = wire::Client::send(parse) { done(); }
    assert_eq!(checked(parse.field), config.size() + LIMIT);
    Mode::Fast
}

mod tests {
    use super::*;
    use super::super::up::*;
    mod inner;
}
macro_rules! shout { () => {} }
";

pub(crate) const PYTHON: &str = "import os.path as paths
from . import sibling
from ..core.db import (load as read, Base)
from star import *

LIMIT = 3
class Shop(Base):
    OPEN = True
    name = 'x'
    @cached
    def sell(self, item: Item, count=LIMIT, *rest):
        first, second = [each.price for each in self.stock]
        with item as held:
            return total(first, second, held, count, rest, key=1)
";

pub(crate) const GO: &str = "package shop
import (
\t\"fmt\"
\tdb \"example.com/shop/db\"
)
const Limit = 3
type Shop struct{ items []db.Item }
type Seller interface{ Sell() error }
// Sell sells.
func (s *Shop) Sell(count int) {
\tloaded, err := db.Load(count, Limit, handler)
\tfor _, item := range s.items {
\t\tfmt.Println(item, loaded, err)
\t}
}
";

pub(crate) const JAVASCRIPT: &str = "import Base, { load as read } from './db.js';
const { join } = require('node:path');
export * from '../all';
const LIMIT = 3;
export const total = (items) => sum(items, LIMIT);
class Shop extends Base {
  sell({ item, count: many = 1 }) {
    const cost = item.price * many;
    return <View cost={cost} onClick={save} />;
  }
}
exports.close = function () { return import('./lazy'); };
exports.price = 1;
";

pub(crate) const TYPESCRIPT: &str = "import type { Item } from './item';
interface Seller { sell(item: Item): Price; }
type Id = string;
enum Mode { Fast, Slow = 2 }
namespace Shop {
  export function open(id: Id, size?: number): Seller { return create(id, size); }
}
";

pub(crate) const JAVA: &str = "package com.shop;
import com.shop.db.Store;
import java.util.*;
public class Shop extends Base {
  static final int LIMIT = 3;
  private int sold;
  Shop() {}
  @Override
  public Price sell(Item item) {
    int count = Store.load(item, LIMIT) + sold;
    return count > 0 ? Price.ZERO : null;
  }
  enum Mode { FAST }
}
";

pub(crate) const C: &str = "#include <stdio.h>
#include \"db/store.h\"
#define LIMIT 3
#define TWICE(x) ((x) * 2)
typedef struct shop { int count; } shop_t;
enum mode { FAST };
static int opened = 0;
void shop_close(shop_t *closed);
/* Opens a shop. */
static shop_t *shop_open(struct item *first) {
  shop_t *made = load(first->name, LIMIT, on_open, opened);
  return made;
}
";

pub(crate) const CPP: &str = r#"#include "db/store.h"
namespace shop {
using Id = db::Key;
enum class Mode { Fast };
// A shop.
template <class T>
class SHOP_API Shop : public Base<T> {
    Shop(int size) : size_(size) {}
    ~Shop();
    const Item &first() const;
    int count() { return size_ + LIMIT; }
    int size_;
};
Price Till::sell(const Item &item, int count = MOST) {
    for (auto &part : item.parts()) db::load<Row>(part, count);
    return item.as<Price>([](int cent) { return cent; });
}
Till::Till() {} Cart::~Cart() {}
TEST(Tills, Sell) { check(); }
TEST_CASE("sells") {
    int sold = NO_API;
}
}
"#;

pub(crate) const CSHARP: &str = "global using Shop.Db;
using static Shop.Prices;
using Id = Shop.Keys.Key<int>;
namespace Shop.Front;
/// A till.
[Audited]
public class Till<T> : Base {
    const int Limit = 3;
    Store store = Open;
    public Till(Store first) { store = first; }
    public Mode Mode { get; set; }
    public Price Sell(Item item) {
        foreach (var part in item.Parts) store?.Load<Row>(part, most: Limit);
        return item.Sum(it => it);
    }
}
enum Mode { Fast }
";

pub(crate) const RUBY: &str = r##"require 'db/store'
require_relative 'item.rb'
module Shop
  autoload :Cart, "shop/cart"
  LIMIT = 3
  # A till.
  class Front::Till < Db::Base
    attr_reader :total
    before_action :audit
    def sell(item, count = LIMIT, *rest)
      price, tax = item.price(rest)
      rest.each { |part| store.load part, "#{round tax}" }
      require "tax/#{count}" if open?
    end
    def self.open?; end
    def owner=(name); end
    alias vend sell
  end
end
"##;

pub(crate) const KOTLIN: &str = r#"package com.shop
import com.shop.db.Store as Db
import com.shop.prices.*
/** A till. */
class Till(val store: Store, size: Int) : Base(size) {
    val total = LIMIT
    @Audited
    fun Cart.sell(item: Item, count: Int = MOST): Price {
        val price = item.price
        for (part in item.parts) store.load(part, most = count) { row -> row }
        return round(price, "$TAX")
    }
}
const val LIMIT = 3
enum class Mode { FAST }
object Tills
typealias Id = Key
"#;

pub(crate) const PHP: &str = r"<?php
namespace Shop\Front;
use Shop\Db\{Store, Row as Line};
use function Shop\round;
require_once __DIR__ . '/../boot.php';
/** A till. */
class Till extends Base {
    use Audited;
    const LIMIT = MOST;
    public function sell(Item $item): \Shop\Price {
        $price = $this->store->load($item, most: self::LIMIT);
        return Tax\Rate::add(round($price));
    }
}
enum Mode { case Fast; }
";

pub(crate) const CODE: [(&str, &str); 12] = [
    ("a.rs", RUST),
    ("a.py", PYTHON),
    ("a.go", GO),
    ("a.js", JAVASCRIPT),
    ("a.ts", TYPESCRIPT),
    ("A.java", JAVA),
    ("a.c", C),
    ("a.cpp", CPP),
    ("a.cs", CSHARP),
    ("a.rb", RUBY),
    ("a.kt", KOTLIN),
    ("a.php", PHP),
];

pub(crate) const MARKDOWN: &str = "---
title: no heading
---
# The `Shop` guide
See [it](../a.md#top), ![map](map.png), [web](https://example.com/a), <a@example.com> and [here](#prices).
## Prices
`src/shop.rs`, `Cargo.toml`, `Shop::open`, `total()`, `MAX_PRICE`; not `make test`, `--flag`, `plain`, `/etc/x` or `1.5`.
```
# no heading `not_cited()`
```

Länder
======
";

pub(crate) const JSON: &str =
    "{\n  \"name\": \"a \\\" : {\",\n  \"scripts\": {\n    \"inner\": [1, 2]\n  },\n  \"l\\u00e4st\": 1\n}\n";
pub(crate) const XML: &str = "<?xml version=\"1.0\"?>\n<p:project>\n  <target name=\"a &amp; b\">\n    <inner>&lt;&#65;</inner>\n  </target>\n  <empty/>\n</p:project>\n";

pub(crate) fn read(path: &str, bytes: impl AsRef<[u8]>) -> Extraction {
    InProcessExtractor.extract(path, bytes.as_ref()).unwrap()
}

/// Kind, name and lines of each symbol.
pub(crate) fn outline(read: &Extraction) -> String {
    let symbols = read
        .symbols
        .iter()
        .map(|symbol| format!("{:?} {} {}-{}", symbol.kind, symbol.name, symbol.lines.first, symbol.lines.last));
    symbols.collect::<Vec<_>>().join(", ")
}

pub(crate) fn zip(parts: &[(&str, &str)]) -> Vec<u8> {
    let mut zip = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, text) in parts {
        zip.start_file(*name, SimpleFileOptions::default().compression_level(Some(1))).unwrap();
        zip.write_all(text.as_bytes()).unwrap();
    }
    zip.finish().unwrap().into_inner()
}

pub(crate) fn docx() -> Vec<u8> {
    let body = r#"<w:document><w:p><w:pPr><w:pStyle w:val="Heading1"/></w:pPr><w:r><w:t>Pri</w:t></w:r><w:r><w:t>ces</w:t></w:r></w:p>
        <w:p/><w:p><w:r><w:t>Tea &amp;</w:t><w:tab/><w:t>cake</w:t><w:instrText>PAGE</w:instrText></w:r></w:p></w:document>"#;
    zip(&[("word/document.xml", body), ("word/footnotes.xml", "<w:p><w:t>A note</w:t></w:p>")])
}

/// A workbook whose only shared string is `shared`.
pub(crate) fn xlsx(shared: &str, cells: &str) -> Vec<u8> {
    zip(&[
        ("xl/workbook.xml", r#"<workbook><sheet name="Stock" sheetId="1" r:id="a"/></workbook>"#),
        ("xl/_rels/workbook.xml.rels", r#"<r><Relationship Id="a" Target="/xl/worksheets/one.xml"/></r>"#),
        ("xl/sharedStrings.xml", &format!("<sst><si><t>{shared}</t></si></sst>")),
        ("xl/worksheets/one.xml", &format!("<worksheet><row>{cells}</row></worksheet>")),
    ])
}

pub(crate) fn pptx() -> Vec<u8> {
    zip(&[
        ("ppt/presentation.xml", r#"<p><p:sldId id="7" r:id="b"/><p:sldId id="8" r:id="a"/></p>"#),
        (
            "ppt/_rels/presentation.xml.rels",
            r#"<r><Relationship Id="a" Target="slides/1.xml"/><Relationship Id="b" Target="slides/2.xml"/></r>"#,
        ),
        ("ppt/slides/1.xml", "<a:p><a:t>Thanks</a:t></a:p>"),
        ("ppt/slides/2.xml", "<a:p><a:t>Welcome</a:t></a:p>"),
    ])
}

pub(crate) fn open_document(manifest: &str, content: &str) -> Vec<u8> {
    zip(&[("META-INF/manifest.xml", manifest), ("content.xml", content)])
}

/// Builds a PDF. Each of `pages` has the drawing commands of one page. `trailer` has extra entries for the PDF's
/// trailer.
pub(crate) fn pdf(pages: &[&str], trailer: &str) -> Vec<u8> {
    // Objects 1 to 3 are the catalog, the list of pages and the font. Each page then adds itself and its content.
    let kids: Vec<_> = (0..pages.len()).map(|it| format!("{} 0 R", 4 + 2 * it)).collect();
    let mut objects = vec![
        "<< /Type /Catalog /Pages 2 0 R >>".to_owned(),
        format!("<< /Type /Pages /Kids [{}] /Count {} >>", kids.join(" "), pages.len()),
        "<< /Type /Font /Subtype /Type1 /BaseFont /Helvetica >>".to_owned(),
    ];
    for page in pages {
        let resources = "/MediaBox [0 0 300 300] /Resources << /Font << /F 3 0 R >> >>";
        objects.push(format!("<< /Type /Page /Parent 2 0 R {resources} /Contents {} 0 R >>", objects.len() + 2));
        objects.push(format!("<< /Length {} >>\nstream\n{page}\nendstream", page.len()));
    }
    let mut file = "%PDF-1.4\n".to_owned();
    let mut table = String::new();
    for (at, object) in objects.iter().enumerate() {
        table += &format!("{:010} 00000 n \n", file.len());
        file += &format!("{} 0 obj\n{object}\nendobj\n", at + 1);
    }
    let size = objects.len() + 1;
    let start = file.len();
    file += &format!("xref\n0 {size}\n0000000000 65535 f \n{table}trailer\n<< /Size {size} /Root 1 0 R {trailer} >>\n");
    format!("{file}startxref\n{start}\n%%EOF\n").into_bytes()
}

/// The drawing commands for one line of text.
pub(crate) fn page(text: &str) -> String {
    format!("BT /F 12 Tf 20 200 Td ({text}) Tj ET")
}

/// A PDF that the empty password does not open.
pub(crate) fn encrypted_pdf() -> Vec<u8> {
    let key = "ab".repeat(32);
    pdf(
        &[&page("secret")],
        &format!("/ID [<01> <01>] /Encrypt << /Filter /Standard /V 1 /R 2 /P -4 /O <{key}> /U <{key}> >>"),
    )
}
