//! The `walrus-rust` driver: implements `bench/src/peers/protocol.ts` with the crate's API.
//! Arguments: `append` or `batch`, `fd` or `mmap`, the path of the assignment.

use serde::Deserialize;
use std::io::{BufRead, Write};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Barrier};
use std::time::{Duration, Instant};
use walrus_rust::{FsyncSchedule, ReadConsistency, Walrus};

#[derive(Deserialize, Clone)]
#[serde(rename_all = "camelCase")]
struct Assignment {
    directory: String,
    topics: Vec<String>,
    durability: String,
    depth: usize,
    seconds: f64,
    warm_up_seconds: f64,
    records_max: u64,
    payloads: String,
    sample_ms: u64,
}

/// The crate's limit on batch size.
const BATCH_RECORDS_MAX: usize = 2000;
const PRODUCER_STEP: usize = 17;
/// Larger than one block. In this version, a batch read that ends inside the last sealed block continues with the open
/// block, and skips the records in between. With this many bytes, the batch reaches its entry limit first.
const READ_BYTES: usize = 12 * 1024 * 1024;
/// Replay cursors stay in memory, since no other peer persists them.
const PERSIST_EVERY: u32 = u32::MAX;

type Values = Arc<Vec<Vec<u8>>>;

fn main() {
    let words: Vec<String> = std::env::args().collect();
    let is_batch = words[1] == "batch";
    if words[2] == "mmap" {
        walrus_rust::disable_fd_backend();
    } else {
        walrus_rust::enable_fd_backend();
    }
    let text = std::fs::read(&words[3]).expect("the assignment can be read");
    let assignment: Assignment = serde_json::from_slice(&text).expect("the assignment is JSON");
    // SAFETY: no other thread has started yet.
    unsafe {
        std::env::set_var("WALRUS_DATA_DIR", &assignment.directory);
        std::env::set_var("WALRUS_QUIET", "1");
    }
    let schedule = if assignment.durability == "each" { FsyncSchedule::SyncEach } else { FsyncSchedule::NoFsync };
    let consistency = ReadConsistency::AtLeastOnce { persist_every: PERSIST_EVERY };
    let walrus = Arc::new(
        Walrus::with_consistency_and_schedule(consistency, schedule).expect("the log can be opened"),
    );
    let values: Values = Arc::new(read_values(&assignment.payloads));
    let records = write(&assignment, &walrus, &values, is_batch);

    ordered("replay");
    let from = Instant::now();
    for index in 0..assignment.topics.len() {
        replay(&walrus, &assignment.topics[index], &values, index, records[index]);
    }
    say(&format!(
        "{{\"event\":\"replayed\",\"records\":{},\"seconds\":{}}}",
        records.iter().sum::<u64>(),
        from.elapsed().as_secs_f64()
    ));
    ordered("end");
}

/// Runs all producers concurrently, and returns their record counts.
fn write(assignment: &Assignment, walrus: &Arc<Walrus>, values: &Values, is_batch: bool) -> Vec<u64> {
    let counts: Arc<Vec<AtomicU64>> =
        Arc::new(assignment.topics.iter().map(|_| AtomicU64::new(0)).collect());
    let is_over = Arc::new(AtomicBool::new(false));
    let is_warm = Arc::new(AtomicBool::new(false));
    let warmed = Arc::new(Barrier::new(assignment.topics.len() + 1));
    let start = Arc::new(Barrier::new(assignment.topics.len() + 1));

    let threads: Vec<_> = (0..assignment.topics.len())
        .map(|index| {
            let (walrus, values, counts) = (walrus.clone(), values.clone(), counts.clone());
            let (is_over, is_warm) = (is_over.clone(), is_warm.clone());
            let (warmed, start, assignment) = (warmed.clone(), start.clone(), assignment.clone());
            std::thread::spawn(move || {
                let producer = Producer { walrus, values, index, is_batch, depth: assignment.depth };
                producer.produce(&format!("warm-{index}"), assignment.records_max, &is_warm, &counts[index]);
                counts[index].store(0, Ordering::Relaxed);
                warmed.wait();
                start.wait();
                let from = Instant::now();
                let (records, bytes) =
                    producer.produce(&assignment.topics[index], assignment.records_max, &is_over, &counts[index]);
                (records, bytes, from, Instant::now())
            })
        })
        .collect();

    std::thread::sleep(Duration::from_secs_f64(assignment.warm_up_seconds));
    is_warm.store(true, Ordering::Relaxed);
    warmed.wait();
    say("{\"event\":\"ready\"}");
    ordered("write");
    start.wait();
    let samples = sample_until_over(&assignment, &counts, &is_over, &threads);
    let results: Vec<_> = threads.into_iter().map(|thread| thread.join().expect("a producer ends")).collect();
    let first = results.iter().map(|result| result.2).min().unwrap();
    let last = results.iter().map(|result| result.3).max().unwrap();
    let records: Vec<u64> = results.iter().map(|result| result.0).collect();
    let bytes: u64 = results.iter().map(|result| result.1).sum();
    say(&format!(
        "{{\"event\":\"written\",\"records\":{:?},\"bytes\":{},\"seconds\":{},\"samples\":{:?}}}",
        records,
        bytes,
        (last - first).as_secs_f64(),
        samples
    ));
    records
}

struct Producer {
    walrus: Arc<Walrus>,
    values: Values,
    index: usize,
    is_batch: bool,
    depth: usize,
}

impl Producer {
    fn produce(&self, topic: &str, records_max: u64, is_over: &AtomicBool, count: &AtomicU64) -> (u64, u64) {
        let mut next = first_value(self.index, self.values.len());
        let (mut records, mut bytes) = (0u64, 0u64);
        let depth = self.depth.min(BATCH_RECORDS_MAX);
        let mut batch: Vec<&[u8]> = Vec::with_capacity(depth);
        while records < records_max && !is_over.load(Ordering::Relaxed) {
            if self.is_batch {
                batch.clear();
                for _ in 0..depth {
                    batch.push(&self.values[next]);
                    bytes += self.values[next].len() as u64;
                    next = (next + 1) % self.values.len();
                }
                self.walrus.batch_append_for_topic(topic, &batch).expect("a batch is accepted");
                records += depth as u64;
            } else {
                let value = &self.values[next];
                self.walrus.append_for_topic(topic, value).expect("a record is accepted");
                bytes += value.len() as u64;
                next = (next + 1) % self.values.len();
                records += 1;
            }
            count.store(records, Ordering::Relaxed);
        }
        (records, bytes)
    }
}

fn replay(walrus: &Walrus, topic: &str, values: &[Vec<u8>], index: usize, records: u64) {
    let mut count = 0u64;
    let mut next = first_value(index, values.len());
    loop {
        let entries = walrus.batch_read_for_topic(topic, READ_BYTES, true).expect("a topic can be read");
        if entries.is_empty() {
            break;
        }
        for entry in &entries {
            assert!(entry.data == values[next], "{topic}: record {count} differs from what was sent");
            next = (next + 1) % values.len();
            count += 1;
        }
    }
    assert!(count == records, "{topic}: {count} records were read, but {records} were acknowledged");
}

fn sample_until_over<Result>(
    assignment: &Assignment,
    counts: &[AtomicU64],
    is_over: &AtomicBool,
    threads: &[std::thread::JoinHandle<Result>],
) -> Vec<u64> {
    let from = Instant::now();
    let step = Duration::from_millis(assignment.sample_ms);
    let end = Duration::from_secs_f64(assignment.seconds);
    let mut samples = Vec::new();
    while from.elapsed() < end && !threads.iter().all(|thread| thread.is_finished()) {
        let due = step * (samples.len() as u32 + 1);
        std::thread::sleep(due.min(end).saturating_sub(from.elapsed()));
        samples.push(counts.iter().map(|count| count.load(Ordering::Relaxed)).sum());
    }
    is_over.store(true, Ordering::Relaxed);
    samples
}

fn first_value(producer: usize, count: usize) -> usize {
    (producer * PRODUCER_STEP) % count
}

fn read_values(path: &str) -> Vec<Vec<u8>> {
    let file = std::fs::read(path).expect("the payloads can be read");
    let word = |at: usize| u32::from_le_bytes(file[at..at + 4].try_into().unwrap()) as usize;
    let count = word(0);
    let mut at = 4 + 4 * count;
    (0..count)
        .map(|index| {
            let value = file[at..at + word(4 + 4 * index)].to_vec();
            at += value.len();
            value
        })
        .collect()
}

fn say(line: &str) {
    let mut out = std::io::stdout().lock();
    writeln!(out, "{line}").and_then(|()| out.flush()).expect("standard output is open");
}

fn ordered(order: &str) {
    let mut line = String::new();
    std::io::stdin().lock().read_line(&mut line).expect("standard input is open");
    assert!(line.trim_end() == order, "the driver received '{}' instead of '{order}'", line.trim_end());
}
