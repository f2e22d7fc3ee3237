package protosim;

import java.io.File;
import java.io.FileInputStream;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.io.UncheckedIOException;
import java.net.URISyntaxException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Paths;
import java.security.CodeSource;

/** Sends reports to protosim as lines of JSON, and waits for the answer to each. */
final class Reporter {
    private static final String DEVICE = "/dev/assertions";
    private static final String RESUME_FILE = "/run/protosim/resume";

    /** The simulator splits longer lines. */
    private static final int MAX_TEXT = 50_000;

    private static final String[] FRAMEWORKS = {
        "\tat org.junit.", "\tat protosim.", "reflect.", "ArrayList.forEach"
    };

    // Unlike the channels of `java.nio`, these streams ignore interrupts.
    private static FileOutputStream reports;
    private static FileInputStream answers;

    /** Names the test runner. The version is null if the runner's jar does not declare one. */
    static void hello(String runner, String version) {
        StringBuilder report = report("hello", "");
        quote(report.append(",\"runner\":"), runner);
        if (version != null) {
            quote(report.append(",\"version\":"), version);
        }
        write(report);
    }

    /** Says that the user's own command would run the tests of different classes at the same time. */
    static void overlappingFiles() {
        write(report("overlapping-files", ""));
    }

    /** Returns the JSON array of the tests to run, or null for all in their own order. */
    static String collected() {
        if (send(report("collected", ""))) {
            return null;
        }
        try {
            return new String(Files.readAllBytes(Paths.get(RESUME_FILE)), StandardCharsets.UTF_8);
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    /** Where that array has a test, or -1. The JDK has no parser for JSON. */
    static int find(String array, String test) {
        StringBuilder json = new StringBuilder();
        quote(json, test);
        return array.indexOf(json.toString());
    }

    /** Returns whether the test should run. */
    static boolean started(String test, String file) {
        StringBuilder report = report("started", test);
        if (file != null) {
            quote(report.append(",\"file\":"), file);
        }
        return send(report);
    }

    /** Waits while the simulator takes the snapshot from which its runs start. */
    static void ready(String test) {
        send(report("ready", test));
    }

    static void result(String event, String test, String text, boolean usesThreads) {
        StringBuilder report = report(event, test);
        quote(report.append(",\"text\":"), text.substring(0, Math.min(text.length(), MAX_TEXT)));
        send(report.append(",\"uses\":{\"threads\":").append(usesThreads).append('}'));
    }

    static void containerFailed(String name, Throwable error) {
        result("failed", name, trace(error), true);
    }

    /** The class file or jar of a class, or null if it is unknown. */
    static String file(Class<?> owner) {
        CodeSource source = owner == null ? null : owner.getProtectionDomain().getCodeSource();
        if (source == null || source.getLocation() == null) {
            return null;
        }
        try {
            File file = new File(source.getLocation().toURI());
            if (source.getLocation().getPath().endsWith("/")) {
                file = new File(file, owner.getName().replace('.', '/').concat(".class"));
            }
            return file.getPath();
        } catch (URISyntaxException | IllegalArgumentException notAFile) {
            return null;
        }
    }

    static String trace(Throwable error) {
        StringWriter trace = new StringWriter();
        error.printStackTrace(new PrintWriter(trace));
        StringBuilder text = new StringBuilder();
        for (String line : trace.toString().split("\n")) {
            if (!isFrameOfFramework(line)) {
                text.append(line).append('\n');
            }
        }
        return text.toString();
    }

    private static StringBuilder report(String event, String test) {
        StringBuilder report = new StringBuilder();
        quote(report.append("{\"event\":"), event);
        quote(report.append(",\"test\":"), test);
        return report;
    }

    private static synchronized void write(StringBuilder report) {
        try {
            if (reports == null) {
                reports = new FileOutputStream(DEVICE);
                answers = new FileInputStream(DEVICE);
            }
            reports.write(report.append("}\n").toString().getBytes(StandardCharsets.UTF_8));
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    /** Returns whether the answer is `run N`, as opposed to `skip` or `order`. */
    private static synchronized boolean send(StringBuilder report) {
        write(report);
        try {
            byte[] answer = new byte[64];
            if (answers.read(answer) <= 0) {
                throw new IOException("protosim did not answer");
            }
            return answer[0] == 'r';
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
            int shortEscape = "\b\t\n\f\r".indexOf(letter);
            if (shortEscape >= 0) {
                json.append('\\').append("btnfr".charAt(shortEscape));
            } else if (letter < ' ') {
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
