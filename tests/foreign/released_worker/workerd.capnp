# The two Workers in workerd alone. `items` connects them with tail(), and `stream` with tailStream().
using Workerd = import "/workerd/workerd.capnp";

const items :Workerd.Config = (
  services = [(name = "shop", worker = .shopWithItems), .tail, .state, .network],
  sockets = .sockets,
);

const stream :Workerd.Config = (
  services = [(name = "shop", worker = .shopWithStream), .tail, .state, .network],
  sockets = .sockets,
);

const sockets :List(Workerd.Socket) = [(name = "http", address = "127.0.0.1:8787", http = (), service = "shop")];
const state :Workerd.Service = (name = "state", disk = (path = "state", writable = true));
# A Worker may not reach this machine unless it is allowed to.
const network :Workerd.Service = (name = "internet", network = (allow = ["local"]));

const url :Workerd.Worker.Binding = (name = "WATERSHED_URL", fromEnvironment = "WATERSHED_URL");
const key :Workerd.Worker.Binding = (name = "WATERSHED_KEY", fromEnvironment = "WATERSHED_KEY");
const modules :List(Workerd.Worker.Module) = [(name = "shop.js", esModule = embed "dist/shop.js")];
const bindings :List(Workerd.Worker.Binding) = [.url, .key, (name = "CART", durableObjectNamespace = "Cart")];
const carts :List(Workerd.Worker.DurableObjectNamespace) = [(className = "Cart", uniqueKey = "carts", enableSql = true)];

const shopWithItems :Workerd.Worker = (
  modules = .modules,
  compatibilityDate = "2026-11-01",
  bindings = .bindings,
  durableObjectNamespaces = .carts,
  durableObjectStorage = (localDisk = "state"),
  tails = ["tail"],
);

const shopWithStream :Workerd.Worker = (
  modules = .modules,
  compatibilityDate = "2026-11-01",
  bindings = .bindings,
  durableObjectNamespaces = .carts,
  durableObjectStorage = (localDisk = "state"),
  streamingTails = ["tail"],
);

const tail :Workerd.Service = (
  name = "tail",
  worker = (
    modules = [(name = "tail.js", esModule = embed "dist/tail.js")],
    compatibilityDate = "2026-11-01",
    bindings = [.url, .key, (name = "WATERSHED_SERVICE", text = "shop")],
  ),
);
