// Adds a button for each bug, and reports its error with our script.
import { BUGS } from "./shop.mjs";

const state = { sku: "hat", html: "<html>", cart: {}, address: null, total: 12 };

for (const [bug, action] of Object.entries(BUGS)) {
  const button = document.body.appendChild(document.createElement("button"));
  button.id = button.textContent = bug;
  button.addEventListener("click", async () => {
    try {
      await action(state);
    } catch (error) {
      window.watershed.captureError(error, { bug });
    }
  });
}
