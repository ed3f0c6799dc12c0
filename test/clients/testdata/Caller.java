import java.nio.file.Files;
import java.nio.file.Path;
import org.openapitools.client.*;
import org.openapitools.client.api.*;
import org.openapitools.client.model.*;

/** Calls the node at the URL of its argument through the Java client of OpenAPI Generator. */
public class Caller {
  public static void main(String[] args) throws Exception {
    var client = new ApiClient().setBasePath(args[0]).setTempFolderPath(".");

    var limiter = new LimiterApi(client);
    var request = new ConsumeRequest().tokens(900L);
    System.out.println("remaining " + limiter.consume("a", null, null, null, null, null, request).getRemaining());
    try {
      limiter.consume("a", null, null, null, null, null, request);
    } catch (ApiException e) {
      System.out.println("denied by " + Denial.fromJson(e.getResponseBody()).getViolatedPolicies().get(0));
    }

    var holds = new HoldsApi(client);
    var held = holds.hold("b", new HoldRequest().tokens(50L), null, null, null);
    System.out.println("returned " + holds.settleHold(held.getId(), new SettleRequest().tokens(20L), null).getReturned());

    var store = new StoreApi(client);
    store.putKey("a/b", null, null, null, null, null, null, Files.writeString(Path.of("value"), "hello").toFile());
    System.out.println("value " + Files.readString(store.getKey("a/b", null, null, null, null).toPath()));
  }
}
