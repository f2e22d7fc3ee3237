package protosim;

import java.io.File;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.util.concurrent.locks.LockSupport;

/** Sends the result of each test to protosim, as a line of JSON. */
final class Reporter {
    private static final File RESUME_FILE = new File("/run/protosim/resume");

    /** The simulator splits longer lines. */
    private static final int MAX_TEXT = 50_000;

    private static final String[] FRAMEWORKS = {
        "\tat org.junit.", "\tat protosim.", "reflect.", "ArrayList.forEach"
    };

    /** Waits while the simulator takes the snapshot from which its runs start. */
    static void pause() {
        send("collected", "", "");
        while (!RESUME_FILE.exists()) {
            LockSupport.parkNanos(1_000_000);
        }
    }

    static void fail(String test, Throwable error) {
        StringWriter trace = new StringWriter();
        error.printStackTrace(new PrintWriter(trace));
        StringBuilder text = new StringBuilder();
        for (String line : trace.toString().split("\n")) {
            if (!isFrameOfFramework(line)) {
                text.append(line).append('\n');
            }
        }
        send("failed", test, text.substring(0, Math.min(text.length(), MAX_TEXT)));
    }

    static void send(String event, String test, String text) {
        StringBuilder line = new StringBuilder();
        quote(line.append("{\"event\":"), event);
        quote(line.append(",\"test\":"), test);
        quote(line.append(",\"text\":"), text);
        try (FileOutputStream channel = new FileOutputStream("/dev/assertions")) {
            channel.write(line.append("}\n").toString().getBytes(StandardCharsets.UTF_8));
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    private static boolean isFrameOfFramework(String line) {
        for (String framework : FRAMEWORKS) {
            if (line.startsWith("\tat ") && line.contains(framework)) {
                return true;
            }
        }
        return false;
    }

    private static void quote(StringBuilder json, String text) {
        json.append('"');
        for (char letter : text.toCharArray()) {
            if (letter < ' ') {
                json.append(letter < 16 ? "\\u000" : "\\u001");
                json.append(Integer.toHexString(letter % 16));
            } else if (letter == '"' || letter == '\\') {
                json.append('\\').append(letter);
            } else {
                json.append(letter);
            }
        }
        json.append('"');
    }
}
