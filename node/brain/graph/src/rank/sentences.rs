//! Splits a question into words if it is written without spaces, as Chinese and Japanese are.
//!
//! The word index stores such text as overlapping pairs of letters, and serves as the dictionary here. In a question,
//! many pairs span the boundary between two words, so no file has them. The ranking must not count those pairs as
//! unknown words.

use crate::error::Error;
use crate::snapshot::{IndexField, Snapshot};
use crate::words::{is_unspaced, runs};

/// The letters of Chinese question words and particles.
const STOP_LETTERS: &str = "哪什么麼怎何吗嗎呢吧的了是在这這那些";

/// Returns the words in `asked`, with each text without spaces split further, unless a file defines it as a name.
pub(super) fn words<'a>(snapshot: &Snapshot, asked: &[&'a str]) -> Result<Vec<&'a str>, Error> {
    let mut words = Vec::new();
    for word in asked {
        if !word.contains(is_unspaced) || !snapshot.definitions(word)?.is_empty() {
            words.push(*word);
            continue;
        }
        for run in runs(word) {
            words.extend(if run.starts_with(is_unspaced) { cut(snapshot, run)? } else { vec![run] });
        }
    }
    Ok(if words.is_empty() { asked.to_vec() } else { words })
}

/// Splits a sentence into words. Each stretch of overlapping pairs that the index knows is one word. The text between
/// those stretches goes through `unknown_words`.
fn cut<'a>(snapshot: &Snapshot, sentence: &'a str) -> Result<Vec<&'a str>, Error> {
    let starts: Vec<usize> = sentence.char_indices().map(|(at, _)| at).chain([sentence.len()]).collect();
    let mut known: Vec<(usize, usize)> = Vec::new();
    // Three consecutive offsets enclose one pair of letters.
    for (start, end) in starts.windows(3).map(|offsets| (offsets[0], offsets[2])) {
        let pair = &sentence[start..end];
        if snapshot.postings(IndexField::Text, pair)?.is_empty()
            && snapshot.postings(IndexField::Path, pair)?.is_empty()
        {
            continue;
        }
        // A pair that overlaps the previous stretch extends that stretch.
        let overlapped = known.pop_if(|(_, previous_end)| *previous_end > start);
        let start = overlapped.map_or(start, |(previous_start, _)| previous_start);
        known.push((start, end));
    }
    let mut words = Vec::new();
    let mut at = 0;
    for (start, end) in known {
        words.extend(unknown_words(&sentence[at..start]));
        words.push(&sentence[start..end]);
        at = end;
    }
    words.extend(unknown_words(&sentence[at..]));
    Ok(words)
}

/// The words in a text that the index does not know. Question words are left out. So are Hiragana and single letters,
/// because they are mostly particles and endings.
fn unknown_words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter| matches!(letter, '\u{3040}'..='\u{309f}') || STOP_LETTERS.contains(letter))
        .filter(|it| it.chars().count() > 1)
}

#[cfg(test)]
mod tests {
    use redlatch_brain_model::Seek;

    use crate::testing::Project;

    #[test]
    fn seek_finds_a_long_sentence_by_a_word_and_by_a_question() {
        let project = Project::new();
        let files = [
            ("short.py", "# 订单需要审批\n"),
            ("chinese.py", "# 连接中断以后客户端会等待几秒钟然后自动重新上传剩余的文件\n"),
            ("japanese.py", "# 接続が切れた場合はしばらく待ってから自動的に再試行します\n"),
        ];
        project.commit("Begin", &files);
        let snapshot = project.snapshot();
        for (words, path) in [
            ("审批", Some("short.py")),
            ("上传", Some("chinese.py")),
            ("再試行", Some("japanese.py")),
            ("连接中断以后客户端在哪里重新上传剩余的那些文件呢", Some("chinese.py")),
            ("接続が切れたらどこで再試行しますか", Some("japanese.py")),
            ("在哪里重新上传文件", Some("chinese.py")),
            ("怎样修改登录页面的背景颜色", None),
        ] {
            let answer = project.view(&snapshot).seek(&Seek { words: words.to_owned(), limit: None }).unwrap();
            assert_eq!(answer.hits.first().map(|it| it.anchor.path.as_str()), path, "{words}: {}", answer.reason);
        }
    }
}
