// Helpers that the shop's views share.
class HttpError extends Error {
  name = "HttpError";
}

export function invariant(ok, message) {
  if (!ok) throw new Error(message);
}

function ensureOk(response) {
  if (!response.ok) throw new HttpError(`Request failed with status ${response.status}`);
  return response;
}

async function request(path) {
  return ensureOk(await fetch(`/api${path}`));
}

export async function getJson(path) {
  return (await request(path)).json();
}

export function boundary(component) {
  return (props) => {
    try {
      return component(props);
    } catch (cause) {
      throw new Error("Rendering failed", { cause });
    }
  };
}
