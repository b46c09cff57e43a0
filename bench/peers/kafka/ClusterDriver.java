import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** The driver for a Kafka cluster. Its argument lists the broker addresses. See src/peers/clusters/orders.ts. */
public final class ClusterDriver {
  static final int VALUE_BYTES = 1024, HEAD_BYTES = 12, FILLINGS = 251;
  static final long NUMBERS = 1_000_000_000L;
  static final byte[] LETTERS = new byte[VALUE_BYTES + FILLINGS];
  static String addresses;
  /** The topics of the last write, and each client's entry count in them. */
  static List<String> written;
  static int[] counts;

  record Result(long count, double seconds) {}

  public static void main(String[] words) throws Exception {
    Thread.setDefaultUncaughtExceptionHandler((thread, error) -> fail(error));
    addresses = words[0];
    for (int at = 0, state = 1; at < LETTERS.length; at++) LETTERS[at] = (byte) ('a' + (state = state * 75 % 65537) % 26);
    var json = new ObjectMapper();
    for (var lines = new Scanner(System.in); lines.hasNextLine();) {
      JsonNode order = json.readTree(lines.nextLine());
      List<String> topics = List.of(json.treeToValue(order.get("topics"), String[].class));
      System.out.println(json.writeValueAsString(switch (order.get("do").asText()) {
        case "create" -> create(topics);
        case "write" -> write(topics, order.get("clients").asInt(), order.get("depth").asInt(), order.get("seconds").asDouble());
        default -> readBack(topics);
      }));
    }
  }

  static void fail(Throwable error) {
    error.printStackTrace();
    Runtime.getRuntime().halt(1);
  }

  static Result create(List<String> topics) throws Exception {
    var settings = Map.of("min.insync.replicas", "2", "flush.messages", "1");
    var wanted = topics.stream().map(topic -> new NewTopic(topic, 1, (short) 3).configs(settings)).toList();
    try (var admin = Admin.create(Map.<String, Object>of("bootstrap.servers", addresses))) {
      for (int tries = 0; tries < 600 && admin.describeCluster().nodes().get().size() < 3; tries++) Thread.sleep(100);
      admin.createTopics(wanted).all().get();
    }
    return new Result(0, 0);
  }

  static Result write(List<String> topics, int clients, int depth, double seconds) throws Exception {
    Map<String, Object> settings = depth == 1
        ? Map.of("bootstrap.servers", addresses, "linger.ms", 0)
        : Map.of("bootstrap.servers", addresses, "linger.ms", 5, "batch.size", 262_144);
    if (!topics.equals(written)) counts = new int[clients];
    written = topics;
    var producers = new ArrayList<KafkaProducer<byte[], byte[]>>();
    while (producers.size() < clients) producers.add(new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer()));
    sendUntil(System.nanoTime(), producers, topics, depth);
    long before = Arrays.stream(counts).sum(), start = System.nanoTime();
    sendUntil(start + (long) (seconds * 1e9), producers, topics, depth);
    var result = new Result(Arrays.stream(counts).sum() - before, (System.nanoTime() - start) / 1e9);
    for (var producer : producers) producer.close();
    return result;
  }

  static void sendUntil(long end, List<KafkaProducer<byte[], byte[]>> producers, List<String> topics, int depth) throws Exception {
    var threads = new ArrayList<Thread>();
    for (var producer : producers) {
      int client = threads.size(), first = counts[client];
      String topic = topics.get(client % topics.size());
      threads.add(new Thread(() -> {
        var room = new Semaphore(depth);
        for (room.acquireUninterruptibly(); counts[client] == first || System.nanoTime() < end; room.acquireUninterruptibly()) {
          producer.send(new ProducerRecord<>(topic, valueOf(client, counts[client]++)), (place, error) -> {
            if (error != null) fail(error);
            room.release();
          });
        }
        room.acquireUninterruptibly(depth - 1);
      }));
    }
    for (var thread : threads) thread.start();
    for (var thread : threads) thread.join();
  }

  static byte[] valueOf(int client, int number) {
    var value = new byte[VALUE_BYTES];
    long digits = client * NUMBERS + number;
    for (int at = HEAD_BYTES - 1; at >= 0; at--, digits /= 10) value[at] = (byte) ('0' + digits % 10);
    System.arraycopy(LETTERS, (client + number) % FILLINGS, value, HEAD_BYTES, VALUE_BYTES - HEAD_BYTES);
    return value;
  }

  static Result readBack(List<String> topics) {
    Map<String, Object> settings = Map.of("bootstrap.servers", addresses, "max.poll.records", 5000, "max.partition.fetch.bytes", 16 << 20);
    var partitions = topics.stream().map(topic -> new TopicPartition(topic, 0)).toList();
    var next = new int[counts.length];
    try (var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
      consumer.assign(partitions);
      consumer.seekToBeginning(partitions);
      long end = consumer.endOffsets(partitions).values().stream().mapToLong(Long::longValue).sum();
      long start = System.nanoTime();
      for (long count = 0; count < end;) {
        for (var entry : consumer.poll(Duration.ofSeconds(10))) {
          byte[] value = entry.value();
          long digits = 0;
          for (int at = 0; at < HEAD_BYTES; at++) digits = digits * 10 + value[at] - '0';
          int client = (int) (digits / NUMBERS), from = (client + next[client]) % FILLINGS;
          if (digits % NUMBERS != next[client]++ || !Arrays.equals(value, HEAD_BYTES, value.length, LETTERS, from, from + VALUE_BYTES - HEAD_BYTES))
            throw new IllegalStateException("entry " + count + " differs from what was sent");
          count++;
        }
      }
      if (!Arrays.equals(next, counts)) throw new IllegalStateException("the stored entries differ from the acknowledged ones");
      return new Result(end, (System.nanoTime() - start) / 1e9);
    }
  }
}
