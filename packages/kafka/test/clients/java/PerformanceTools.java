import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;

/**
 * Runs Kafka's tools in one JVM, so that a benchmark does not measure the client's JIT warm-up in every run. Each line of the input is
 * a tool's class name and its arguments, separated by tabs. The line "finished" follows the tool's output.
 */
public class PerformanceTools {
  public static void main(String[] ignored) throws Exception {
    var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    for (String line; (line = input.readLine()) != null; ) {
      var words = line.split("\t");
      var main = Class.forName("org.apache.kafka.tools." + words[0]).getMethod("main", String[].class);
      main.invoke(null, (Object) Arrays.copyOfRange(words, 1, words.length));
      System.out.println("finished");
    }
  }
}
