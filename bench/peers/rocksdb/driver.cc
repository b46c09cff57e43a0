// The RocksDB driver: implements bench/src/peers/protocol.ts with one database, and one thread per producer.
// Arguments: `put` (as in the original Walrus benchmark) or `batch` (tuned as a log), and the path of the assignment.

#include <rocksdb/db.h>
#include <rocksdb/memtablerep.h>
#include <rocksdb/options.h>
#include <rocksdb/write_batch.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <fstream>
#include <iostream>
#include <iterator>
#include <mutex>
#include <numeric>
#include <sstream>
#include <string>
#include <thread>
#include <vector>

namespace {

using Clock = std::chrono::steady_clock;

constexpr size_t kProducerStep = 17;
constexpr size_t kKeyBytes = 12;
// The first warm-up topic, which sorts after all others.
constexpr uint32_t kWarmTopic = 1u << 24;
// Lets one sync cover the batches of all producers. The default groups at most 1 MiB.
constexpr size_t kGroupBytes = 1u << 30;
constexpr size_t kWriteBufferBytes = 256u << 20;
constexpr int kWriteBuffers = 8;

[[noreturn]] void Fail(const std::string& reason) {
  std::cerr << reason << std::endl;
  std::exit(1);
}

void Require(const rocksdb::Status& status) {
  if (!status.ok()) Fail(status.ToString());
}

std::string ReadFile(const std::string& path) {
  std::ifstream file(path, std::ios::binary);
  if (!file) Fail(path + " cannot be read");
  return {std::istreambuf_iterator<char>(file), {}};
}

// The assignment is one flat object; its only array holds topic names, which only need counting.
class Assignment {
 public:
  explicit Assignment(const std::string& path) : text_(ReadFile(path)) {}
  std::string Text(const std::string& key) const {
    const size_t from = text_.find('"', ValueAt(key)) + 1;
    return text_.substr(from, text_.find('"', from) - from);
  }
  double Number(const std::string& key) const { return std::strtod(text_.c_str() + ValueAt(key), nullptr); }
  size_t Topics() const {
    const size_t from = ValueAt("topics");
    const std::string list = text_.substr(from, text_.find(']', from) - from);
    return static_cast<size_t>(std::count(list.begin(), list.end(), ',')) + 1;
  }

 private:
  size_t ValueAt(const std::string& key) const {
    const size_t at = text_.find('"' + key + "\":");
    if (at == std::string::npos) Fail("the assignment has no " + key);
    return at + key.size() + 3;
  }
  std::string text_;
};

std::vector<std::string> ReadValues(const std::string& path) {
  const std::string file = ReadFile(path);
  const auto word = [&](size_t at) {
    uint32_t value;
    std::memcpy(&value, file.data() + at, 4);
    return static_cast<size_t>(value);
  };
  const size_t count = word(0);
  std::vector<std::string> values;
  size_t at = 4 + 4 * count;
  for (size_t index = 0; index < count; index++) {
    values.push_back(file.substr(at, word(4 + 4 * index)));
    at += values.back().size();
  }
  return values;
}

size_t FirstValue(size_t producer, size_t count) { return producer * kProducerStep % count; }

// Topic, then number, so that a topic's records are contiguous and in order.
rocksdb::Slice KeyOf(uint32_t topic, uint64_t number, char* key) {
  for (int byte = 0; byte < 4; byte++) key[byte] = static_cast<char>(topic >> (24 - 8 * byte));
  for (int byte = 0; byte < 8; byte++) key[4 + byte] = static_cast<char>(number >> (56 - 8 * byte));
  return {key, kKeyBytes};
}

struct Result {
  uint64_t records = 0;
  uint64_t bytes = 0;
  Clock::time_point from, to;
};

struct Producer {
  rocksdb::DB* db;
  const std::vector<std::string>& values;
  bool is_batch, is_synced;
  size_t depth;
  uint64_t records_max;

  Result Produce(uint32_t topic, size_t producer, const std::atomic<bool>& is_over, std::atomic<uint64_t>& count) const {
    Result result;
    rocksdb::WriteOptions options;
    options.sync = is_synced;
    rocksdb::WriteBatch batch;
    char key[kKeyBytes];
    size_t next = FirstValue(producer, values.size());
    result.from = Clock::now();
    while (result.records < records_max && !is_over.load(std::memory_order_relaxed)) {
      const size_t some = is_batch ? depth : 1;
      for (size_t index = 0; index < some; index++) {
        const rocksdb::Slice name = KeyOf(topic, result.records++, key);
        if (is_batch) Require(batch.Put(name, values[next]));
        else Require(db->Put(options, name, values[next]));
        result.bytes += values[next].size();
        next = next + 1 == values.size() ? 0 : next + 1;
      }
      if (is_batch) {
        Require(db->Write(options, &batch));
        batch.Clear();
      }
      count.store(result.records, std::memory_order_relaxed);
    }
    result.to = Clock::now();
    return result;
  }
};

// Verifies the topic of one producer, whose keys are contiguous.
void Replay(rocksdb::DB* db, const std::vector<std::string>& values, size_t producer, uint64_t records) {
  char from[kKeyBytes], end[kKeyBytes];
  rocksdb::ReadOptions options;
  const rocksdb::Slice bound = KeyOf(static_cast<uint32_t>(producer + 1), 0, end);
  options.iterate_upper_bound = &bound;
  options.readahead_size = 2u << 20;
  uint64_t count = 0;
  const std::unique_ptr<rocksdb::Iterator> iterator(db->NewIterator(options));
  iterator->Seek(KeyOf(static_cast<uint32_t>(producer), 0, from));
  for (size_t next = FirstValue(producer, values.size()); iterator->Valid(); iterator->Next()) {
    if (iterator->value() != values[next]) Fail("record " + std::to_string(count) + " differs from what was sent");
    next = (next + 1) % values.size();
    count++;
  }
  Require(iterator->status());
  if (count != records) Fail(std::to_string(count) + " records were read, " + std::to_string(records) + " were acknowledged");
}

void Ordered(const std::string& order) {
  std::string line;
  std::getline(std::cin, line);
  if (line != order) Fail("the driver received '" + line + "' instead of '" + order + "'");
}

template <class Numbers>
std::string List(const Numbers& numbers) {
  std::ostringstream text;
  for (const auto number : numbers) text << (text.tellp() > 0 ? "," : "") << number;
  return "[" + text.str() + "]";
}

double SecondsBetween(Clock::time_point from, Clock::time_point to) {
  return std::chrono::duration<double>(to - from).count();
}

rocksdb::Options OptionsFor(bool is_batch, bool is_synced) {
  rocksdb::Options options;
  options.create_if_missing = true;
  options.keep_log_file_num = 10;
  if (is_batch) {
    options.memtable_factory = std::make_shared<rocksdb::VectorRepFactory>();
    options.allow_concurrent_memtable_write = false;
    options.compression = rocksdb::kNoCompression;
    options.disable_auto_compactions = true;
    options.write_buffer_size = kWriteBufferBytes;
    options.max_write_buffer_number = kWriteBuffers;
    options.level0_slowdown_writes_trigger = options.level0_stop_writes_trigger = 1 << 20;
    if (is_synced) options.max_write_batch_group_size_bytes = kGroupBytes;
  }
  return options;
}

// Runs all producers concurrently, and returns their record counts.
std::vector<uint64_t> Write(const Assignment& assignment, const Producer& producer, size_t producers) {
  const auto seconds_of = [&](const char* key) { return std::chrono::duration<double>(assignment.Number(key)); };
  std::vector<std::atomic<uint64_t>> counts(producers);
  std::atomic<bool> is_warm{false}, is_over{false}, is_started{false};
  std::atomic<size_t> warmed{0}, finished{0};
  std::vector<Result> results(producers);
  std::vector<std::thread> threads;
  for (size_t index = 0; index < producers; index++)
    threads.emplace_back([&, index] {
      producer.Produce(static_cast<uint32_t>(kWarmTopic + index), index, is_warm, counts[index]);
      counts[index] = 0;
      warmed++;
      is_started.wait(false);
      results[index] = producer.Produce(static_cast<uint32_t>(index), index, is_over, counts[index]);
      finished++;
    });
  std::this_thread::sleep_for(seconds_of("warmUpSeconds"));
  is_warm = true;
  while (warmed < producers) std::this_thread::yield();
  std::cout << "{\"event\":\"ready\"}" << std::endl;

  Ordered("write");
  const auto start = Clock::now();
  is_started = true;
  is_started.notify_all();
  std::vector<uint64_t> samples;
  const auto step = std::chrono::milliseconds(static_cast<int>(assignment.Number("sampleMs")));
  while (Clock::now() - start < seconds_of("seconds") && finished < producers) {
    std::this_thread::sleep_until(start + step * (samples.size() + 1));
    uint64_t sum = 0;
    for (const auto& count : counts) sum += count;
    samples.push_back(sum);
  }
  is_over = true;
  for (auto& thread : threads) thread.join();
  auto from = results[0].from, to = results[0].to;
  std::vector<uint64_t> records;
  uint64_t bytes = 0;
  for (const Result& result : results) {
    from = std::min(from, result.from);
    to = std::max(to, result.to);
    records.push_back(result.records);
    bytes += result.bytes;
  }
  std::cout << "{\"event\":\"written\",\"records\":" << List(records) << ",\"bytes\":" << bytes
            << ",\"seconds\":" << SecondsBetween(from, to) << ",\"samples\":" << List(samples) << "}" << std::endl;
  return records;
}

}  // namespace

int main(int count_of_words, char** words) {
  if (count_of_words != 3) Fail("put|batch and an assignment are wanted");
  const bool is_batch = std::string(words[1]) == "batch";
  const Assignment assignment(words[2]);
  const std::vector<std::string> values = ReadValues(assignment.Text("payloads"));
  const size_t producers = assignment.Topics();

  const bool is_synced = assignment.Text("durability") == "each";

  std::unique_ptr<rocksdb::DB> db;
  Require(rocksdb::DB::Open(OptionsFor(is_batch, is_synced), assignment.Text("directory"), &db));
  const Producer producer{db.get(), values, is_batch, is_synced, static_cast<size_t>(assignment.Number("depth")),
                          static_cast<uint64_t>(assignment.Number("recordsMax"))};

  const std::vector<uint64_t> records = Write(assignment, producer, producers);

  Ordered("replay");
  // Vector memtables are sorted again for each iterator; files are sorted already.
  if (is_batch) Require(db->Flush(rocksdb::FlushOptions()));
  const auto replay_start = Clock::now();
  for (size_t index = 0; index < producers; index++) Replay(db.get(), values, index, records[index]);
  const double seconds = SecondsBetween(replay_start, Clock::now());
  const uint64_t total = std::accumulate(records.begin(), records.end(), uint64_t{0});
  std::cout << "{\"event\":\"replayed\",\"records\":" << total << ",\"seconds\":" << seconds << "}" << std::endl;
  Ordered("end");
  return 0;
}
