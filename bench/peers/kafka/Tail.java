import com.fasterxml.jackson.databind.JsonNode;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;

/**
 * A tailing reader. bench/src/peers/schedule.ts and latencies.ts define when a record is due and how latencies
 * are counted.
 */
final class Tail {
  static final int BUCKETS_PER_DECADE = 100;
  static final int BUCKETS = 10 * BUCKETS_PER_DECADE;

  /** The due times of the records from `first` on. Changes only while no record is in flight. */
  record Schedule(long startNs, long first, long recordsPerTick, long tickNs, long[] buckets) {
    static Schedule of(double recordsPerSecond, long first) {
      double perTick = Math.max(1, Math.rint(recordsPerSecond / 1000));
      return new Schedule(System.nanoTime(), first, (long) perTick, (long) (perTick / recordsPerSecond * 1e9), new long[BUCKETS]);
    }

    long dueAt(long ns) {
      return (ns / tickNs + 1) * recordsPerTick;
    }

    long nsOf(long index) {
      return startNs + (index - first) / recordsPerTick * tickNs;
    }

    void receive(long index, long nowNs) {
      double microseconds = Math.max(1, (nowNs - nsOf(index)) / 1e3);
      buckets[Math.min((int) (Math.log10(microseconds) * BUCKETS_PER_DECADE), BUCKETS - 1)]++;
    }
  }

  /** Sends one record, and returns the new count. */
  interface Sender {
    long send() throws Exception;
  }

  private long sent;
  private volatile long received;
  private volatile Schedule schedule;

  /** Reads on a separate thread until the process exits. */
  Tail(KafkaConsumer<byte[], byte[]> consumer, String topic) {
    var partition = new TopicPartition(topic, 0);
    consumer.assign(List.of(partition));
    consumer.seekToBeginning(List.of(partition));
    var thread = new Thread(() -> {
      while (true) {
        var messages = consumer.poll(Duration.ofSeconds(10));
        long nowNs = System.nanoTime();
        long index = received;
        Schedule current = schedule;
        if (current != null) for (int count = 0; count < messages.count(); count++) current.receive(index + count, nowNs);
        received = index + messages.count();
      }
    });
    thread.setDaemon(true);
    thread.start();
  }

  /** Runs the phases that bench/src/peers/node-driver/paced.ts describes. */
  List<Map<String, Object>> produce(JsonNode work, Sender sender, Runnable flush) throws Exception {
    List<Double> loads = new ArrayList<>();
    work.get("loads").forEach(load -> loads.add(load.asDouble()));
    long recordsPerPhase = work.get("recordsMax").asLong() / (loads.size() + 1);
    // The first record proves that the reader has opened the topic.
    sent = sender.send();
    untilReceived(flush);
    double unit = 1;
    if (work.get("kind").asText().equals("steady")) unit = recordsPerSecondMax(work.get("mostSeconds").asDouble(), sender, flush);
    else produceAt(loads.get(0), work.get("warmUpSeconds").asDouble(), recordsPerPhase, sender, flush);

    List<Map<String, Object>> tails = new ArrayList<>();
    for (double load : loads) {
      double achieved = produceAt(unit * load, work.get("seconds").asDouble(), recordsPerPhase, sender, flush);
      tails.add(Map.of("load", load, "recordsPerSecond", achieved, "buckets", schedule.buckets));
    }
    return tails;
  }

  private double recordsPerSecondMax(double seconds, Sender sender, Runnable flush) throws Exception {
    long startNs = System.nanoTime();
    while (System.nanoTime() - startNs < seconds * 1e9) sent = sender.send();
    untilReceived(flush);
    return sent / ((System.nanoTime() - startNs) / 1e9);
  }

  /** Returns the rate at which the reader received the records. */
  private double produceAt(double recordsPerSecond, double seconds, long recordsMax, Sender sender, Runnable flush) throws Exception {
    long first = sent;
    var current = Schedule.of(recordsPerSecond, first);
    schedule = current;
    while (System.nanoTime() - current.startNs < seconds * 1e9 && sent - first < recordsMax) {
      long due = current.dueAt(System.nanoTime() - current.startNs);
      while (sent - first < due) sent = sender.send();
      LockSupport.parkNanos(current.nsOf(sent) - System.nanoTime());
    }
    untilReceived(flush);
    return (sent - first) / ((System.nanoTime() - current.startNs) / 1e9);
  }

  private void untilReceived(Runnable flush) throws InterruptedException {
    flush.run();
    while (received < sent) Thread.sleep(1);
  }
}
