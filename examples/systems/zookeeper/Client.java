import java.util.Scanner;
import java.util.regex.Pattern;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.ZooDefs.Ids;
import org.apache.zookeeper.ZooKeeper;

public class Client {
  static String field(String line, String name) {
    var found = Pattern.compile('"' + name + "\": *\"?(\\w+)").matcher(line);
    return found.find() ? found.group(1) : null;
  }

  static String perform(ZooKeeper keeper, String line) throws Exception {
    var path = "/" + field(line, "key");
    var isRead = field(line, "f").equals("read");
    var value = (isRead ? "null" : field(line, "value")).getBytes();
    try {
      // This write also orders a read after all earlier writes.
      keeper.create(path, value, Ids.OPEN_ACL_UNSAFE, CreateMode.PERSISTENT);
    } catch (KeeperException.NodeExistsException exists) {
      if (!isRead) keeper.setData(path, value, -1);
    }
    return isRead ? new String(keeper.getData(path, false, null)) : "null";
  }

  public static void main(String[] arguments) throws Exception {
    var keeper = new ZooKeeper(arguments[0], 2000, event -> {});
    for (var input = new Scanner(System.in); input.hasNextLine(); ) {
      if (!keeper.getState().isAlive()) keeper = new ZooKeeper(arguments[0], 2000, event -> {});
      try {
        System.out.println("{\"outcome\": \"ok\", \"value\": " + perform(keeper, input.nextLine()) + "}");
      } catch (KeeperException error) {
        System.out.println("{\"outcome\": \"unknown\", \"error\": \"" + error.code() + "\"}");
      }
    }
  }
}
