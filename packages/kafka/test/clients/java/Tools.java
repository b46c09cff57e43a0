import com.fasterxml.jackson.databind.JsonNode;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.PrintStream;
import java.lang.reflect.InvocationTargetException;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.concurrent.atomic.AtomicReference;
import org.apache.kafka.common.utils.internals.Exit;

/** Runs the main method of a console tool, as its shell script does, but without starting a JVM for it. */
final class Tools {
  private static final class Exited extends Error {}

  /** Returns what the tool has printed. */
  static synchronized String run(JsonNode call) throws Throwable {
    var args = new ArrayList<String>();
    call.get("args").forEach(arg -> args.add(arg.asText()));
    var printed = new ByteArrayOutputStream();
    var exitCode = new AtomicReference<Integer>();
    System.setIn(new ByteArrayInputStream(call.path("input").asText().getBytes(StandardCharsets.UTF_8)));
    System.setOut(new PrintStream(printed, true, StandardCharsets.UTF_8));
    var hooks = new ArrayList<Runnable>();
    Exit.setShutdownHookAdder((name, hook) -> hooks.add(hook));
    // A tool that catches Exited calls exit again, so only the first code counts.
    Exit.setExitProcedure((code, message) -> {
      exitCode.compareAndSet(null, code);
      throw new Exited();
    });
    try {
      Class.forName(call.get("tool").asText()).getMethod("main", String[].class).invoke(null, (Object) args.toArray(String[]::new));
    } catch (InvocationTargetException error) {
      if (!(error.getCause() instanceof Exited)) throw error.getCause();
    } finally {
      hooks.forEach(Runnable::run);
      System.setOut(System.err);
    }
    var text = printed.toString(StandardCharsets.UTF_8);
    if (exitCode.get() != null && exitCode.get() != 0) throw new IllegalStateException("exit code " + exitCode + ": " + text);
    return text;
  }
}
