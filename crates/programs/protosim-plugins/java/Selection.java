package protosim;

import java.io.FileInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.lang.reflect.Modifier;
import java.util.ArrayList;
import java.util.List;
import java.util.Properties;
import java.util.TreeSet;
import java.util.regex.Pattern;

/** The tests that a build tool has selected, in the format of Maven Surefire. */
final class Selection {
    final Properties settings = new Properties();

    /** The arguments name two files: the selection, and the system properties of the tests. */
    Selection(String[] arguments) throws IOException {
        try (InputStream selection = new FileInputStream(arguments[0]);
                InputStream system = new FileInputStream(arguments[1])) {
            settings.load(selection);
            System.getProperties().load(system);
        }
    }

    /** The classes that may have tests. */
    List<Class<?>> classes() throws ClassNotFoundException {
        TreeSet<String> names = new TreeSet<>();
        for (String key : settings.stringPropertyNames()) {
            if (key.startsWith("tc.")) {
                names.add(settings.getProperty(key));
            }
        }
        List<Class<?>> classes = new ArrayList<>();
        for (String name : names) {
            Class<?> candidate = Class.forName(name, false, Selection.class.getClassLoader());
            if (!Modifier.isAbstract(candidate.getModifiers())) {
                classes.add(candidate);
            }
        }
        return classes;
    }

    /** The comma-separated values of a setting. */
    String[] list(String key) {
        String value = settings.getProperty(key, "").trim();
        return value.isEmpty() ? new String[0] : value.split("\\s*,\\s*");
    }

    boolean includes(String className, String method) {
        for (String key : new String[] {"includes", "commandLineIncludes"}) {
            if (list(key).length > 0 && !matchesGradleFilter(key, className, method)) {
                return false;
            }
        }
        return !matchesGradleFilter("excludes", className, method)
                && matchesMavenFilter(className, method);
    }

    /** Applies patterns such as those of `--tests`: `org.example.*` or `QueueTest.put*`. */
    private boolean matchesGradleFilter(String key, String className, String method) {
        String simpleName = className.substring(className.lastIndexOf('.') + 1);
        for (String pattern : list(key)) {
            String name = Character.isUpperCase(pattern.charAt(0)) ? simpleName : className;
            if (matches(pattern, name) || matches(pattern, name + "." + method)) {
                return true;
            }
        }
        return false;
    }

    /** Applies the patterns of `-Dtest`, such as `QueueTest#put*+take, !QueueTest#putSlowly`. */
    private boolean matchesMavenFilter(String className, String method) {
        boolean isRestricted = false;
        boolean isNamed = false;
        for (String pattern : list("requestedTest")) {
            String[] parts = pattern.replace("!", "").split("#");
            String file = parts[0].replaceAll("\\.(java|class|\\*)$", "").replace("**/", "");
            if (!file.isEmpty() && !matches("*." + file.replace('/', '.'), "." + className)) {
                continue;
            }
            boolean isMatch = parts.length == 1 || matches(parts[1], method);
            if (!pattern.startsWith("!")) {
                isRestricted = true;
                isNamed |= isMatch;
            } else if (isMatch) {
                return false;
            }
        }
        return isNamed || !isRestricted;
    }

    private static boolean matches(String globs, String name) {
        for (String glob : globs.split("\\+")) {
            String regex = Pattern.quote(glob).replace("*", "\\E.*\\Q").replace("?", "\\E.\\Q");
            // A pattern also covers nested classes, and all parameters of a test.
            if (name.matches(regex + "([$\\[].*)?")) {
                return true;
            }
        }
        return false;
    }
}
