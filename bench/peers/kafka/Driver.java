import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.File;
import java.io.InputStreamReader;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicLongArray;
import java.util.stream.IntStream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * The Kafka driver: implements bench/src/peers/protocol.ts with the official client, one for each thread.
 * Its argument is the assignment's path.
 */
public final class Driver {
  static final int PRODUCER_STEP = 17;
  static final ObjectMapper JSON = new ObjectMapper();
  static final BufferedReader ORDERS = new BufferedReader(new InputStreamReader(System.in));

  static JsonNode work;
  static byte[][] values;
  static volatile boolean isWarm;
  static volatile boolean isOver;
  static volatile Throwable failure;

  record Result(long records, long bytes, long fromNs, long endNs) {}

  public static void main(String[] words) throws Exception {
    work = JSON.readTree(new File(words[0]));
    values = readValues(Path.of(work.get("payloads").asText()));
    List<String> topics = new ArrayList<>();
    work.get("topics").forEach(topic -> topics.add(topic.asText()));
    long[] records = write(topics);

    ordered("replay");
    double seconds = replayAll(topics, records);
    say(Map.of("event", "replayed", "records", Arrays.stream(records).sum(), "seconds", seconds));
    ordered("end");
    System.exit(0);
  }

  /** Reads all topics, and returns the seconds taken. */
  static double replayAll(List<String> topics, long[] records) {
    var settings = consumerSettings();
    // The client prefetches past a topic's end, and the next topic has to wait for that fetch: by default, half a second.
    settings.put("fetch.max.wait.ms", "1");
    try (var consumer = new KafkaConsumer<byte[], byte[]>(settings)) {
      long fromNs = System.nanoTime();
      for (int index = 0; index < topics.size(); index++) replay(consumer, topics.get(index), index, records[index]);
      return (System.nanoTime() - fromNs) / 1e9;
    }
  }

  static long[] write(List<String> topics) throws Exception {
    createTopics(topics);

    var counts = new AtomicLongArray(topics.size());
    var connected = new CountDownLatch(topics.size());
    var warmed = new CountDownLatch(topics.size());
    var start = new CountDownLatch(1);
    var results = new Result[topics.size()];
    Thread[] threads = IntStream.range(0, topics.size()).mapToObj(index -> new Thread(() -> {
      try {
        var producer = new KafkaProducer<byte[], byte[]>(producerSettings());
        // Await each topic's first record before timing starts, as its partition may need seconds to get a leader. If the broker
        // refused the first batch and accepted the second, an idempotent producer would also retry the first forever.
        send(producer, "warm-" + index, firstValue(index), true);
        send(producer, topics.get(index), firstValue(index), true);
        connected.countDown();
        var warm = produce(producer, "warm-" + index, index, counts, true);
        if (index == 0) replayAll(List.of("warm-0"), new long[] {warm.records()}); // Warm up the read path too.
        warmed.countDown();
        start.await();
        results[index] = produce(producer, topics.get(index), index, counts, false);
        producer.close();
      } catch (Throwable error) {
        fail(error);
      }
    })).toArray(Thread[]::new);
    for (Thread thread : threads) thread.start();
    connected.await();
    Thread.sleep((long) (work.get("warmUpSeconds").asDouble() * 1000));
    isWarm = true;
    warmed.await();
    for (int index = 0; index < topics.size(); index++) counts.set(index, 0);
    say(Map.of("event", "ready"));

    ordered("write");
    start.countDown();
    var samples = sampleUntilOver(threads, counts);
    for (Thread thread : threads) thread.join();
    if (failure != null) throw new IllegalStateException(failure);
    long fromNs = Arrays.stream(results).mapToLong(Result::fromNs).min().getAsLong();
    long endNs = Arrays.stream(results).mapToLong(Result::endNs).max().getAsLong();
    long[] records = Arrays.stream(results).mapToLong(Result::records).toArray();
    say(Map.of(
        "event", "written",
        "records", records,
        "earlier", topics.size(),
        "bytes", Arrays.stream(results).mapToLong(Result::bytes).sum(),
        "seconds", (endNs - fromNs) / 1e9,
        "samples", samples));
    return records;
  }

  static byte[] firstValue(int index) {
    return values[index * PRODUCER_STEP % values.length];
  }

  static void send(KafkaProducer<byte[], byte[]> producer, String topic, byte[] value, boolean waits) throws Exception {
    var acknowledged = producer.send(new ProducerRecord<>(topic, value), (metadata, error) -> {
      if (error != null) fail(error);
    });
    if (waits) acknowledged.get();
  }

  /** Continues after the topic's first record, which `records` includes. */
  static Result produce(KafkaProducer<byte[], byte[]> producer, String topic, int index, AtomicLongArray counts, boolean isWarmUp)
      throws Exception {
    long recordsMax = work.get("recordsMax").asLong();
    boolean waits = work.get("depth").asInt() == 1;
    int next = (index * PRODUCER_STEP + 1) % values.length;
    long records = 1;
    long bytes = 0;
    long fromNs = System.nanoTime();
    while (records < recordsMax && !(isWarmUp ? isWarm : isOver)) {
      byte[] value = values[next];
      send(producer, topic, value, waits);
      next = next + 1 == values.length ? 0 : next + 1;
      bytes += value.length;
      counts.lazySet(index, ++records);
    }
    producer.flush();
    return new Result(records, bytes, fromNs, System.nanoTime());
  }

  static Properties consumerSettings() {
    var settings = new Properties();
    settings.put("bootstrap.servers", work.get("address").asText());
    settings.put("key.deserializer", ByteArrayDeserializer.class.getName());
    settings.put("value.deserializer", ByteArrayDeserializer.class.getName());
    settings.put("max.poll.records", "5000");
    settings.put("max.partition.fetch.bytes", String.valueOf(16 << 20));
    settings.put("fetch.max.bytes", String.valueOf(64 << 20));
    return settings;
  }

  static void replay(KafkaConsumer<byte[], byte[]> consumer, String topic, int index, long records) {
    int next = index * PRODUCER_STEP % values.length;
    long count = 0;
    var partition = new TopicPartition(topic, 0);
    consumer.assign(List.of(partition));
    consumer.seekToBeginning(List.of(partition));
    long end = consumer.endOffsets(List.of(partition)).get(partition);
    if (end != records) fail(new IllegalStateException(topic + ": " + end + " records are stored, but " + records + " were acknowledged"));
    while (count < records) {
      for (var message : consumer.poll(Duration.ofSeconds(10))) {
        if (!Arrays.equals(message.value(), values[next]))
          fail(new IllegalStateException(topic + ": record " + count + " differs from what was sent"));
        next = next + 1 == values.length ? 0 : next + 1;
        count++;
      }
    }
  }

  static Properties producerSettings() {
    var settings = new Properties();
    settings.put("bootstrap.servers", work.get("address").asText());
    settings.put("key.serializer", ByteArraySerializer.class.getName());
    settings.put("value.serializer", ByteArraySerializer.class.getName());
    settings.put("acks", "all");
    settings.put("enable.idempotence", "true");
    settings.put("linger.ms", work.get("depth").asInt() > 1 ? "5" : "0");
    // One sync covers all records in flight, as for the other peers.
    int batchBytes = work.get("durability").asText().equals("each") ? 1 << 20 : 256 << 10;
    settings.put("batch.size", String.valueOf(batchBytes));
    settings.put("buffer.memory", String.valueOf(64 << 20));
    settings.put("max.request.size", String.valueOf(4 << 20));
    return settings;
  }

  static void createTopics(List<String> topics) throws Exception {
    Map<String, String> settings = work.get("durability").asText().equals("each") ? Map.of("flush.messages", "1") : Map.of();
    try (var admin = Admin.create(Map.of("bootstrap.servers", (Object) work.get("address").asText()))) {
      List<NewTopic> all = new ArrayList<>();
      for (int index = 0; index < topics.size(); index++) {
        all.add(new NewTopic(topics.get(index), 1, (short) 1).configs(settings));
        all.add(new NewTopic("warm-" + index, 1, (short) 1).configs(settings));
      }
      admin.createTopics(all).all().get();
    }
  }

  static List<Long> sampleUntilOver(Thread[] threads, AtomicLongArray counts) throws InterruptedException {
    long startMs = System.nanoTime() / 1_000_000;
    long stepMs = work.get("sampleMs").asLong();
    long endMs = (long) (work.get("seconds").asDouble() * 1000);
    List<Long> samples = new ArrayList<>();
    while (Arrays.stream(threads).anyMatch(Thread::isAlive)) {
      long nowMs = System.nanoTime() / 1_000_000 - startMs;
      if (nowMs >= endMs) break;
      Thread.sleep(Math.max(0, stepMs * (samples.size() + 1) - nowMs));
      samples.add(IntStream.range(0, counts.length()).mapToLong(counts::get).sum());
    }
    isOver = true;
    return samples;
  }

  static byte[][] readValues(Path path) throws Exception {
    var file = ByteBuffer.wrap(Files.readAllBytes(path)).order(ByteOrder.LITTLE_ENDIAN);
    byte[][] read = new byte[file.getInt()][];
    for (int index = 0; index < read.length; index++) read[index] = new byte[file.getInt()];
    for (byte[] value : read) file.get(value);
    return read;
  }

  static void say(Map<String, ?> message) throws Exception {
    System.out.println(JSON.writeValueAsString(message));
    System.out.flush();
  }

  static void ordered(String order) throws Exception {
    String line = ORDERS.readLine();
    if (!order.equals(line)) throw new IllegalStateException("the driver received '" + line + "' instead of '" + order + "'");
  }

  static void fail(Throwable error) {
    failure = error;
    error.printStackTrace();
    System.exit(1);
  }
}
