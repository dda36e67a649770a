// The form to sign in with a name and password of the cluster.

import { change, session } from "./api.js";
import { failure, field, fill, h } from "./dom.js";

/** @param {() => Promise<void>} done */
export function signIn(done) {
  const name = h("input", { name: "user", autocomplete: "username", required: true, autofocus: true });
  const password = h("input", {
    name: "password",
    type: "password",
    autocomplete: "current-password",
    required: true,
  });
  const problem = h("div");
  const submit = async (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    fill(problem);
    try {
      await change("POST", ["session"], { user: name.value, password: password.value });
      await done();
    } catch (error) {
      fill(problem, failure(error));
    }
  };
  return h(
    "form",
    { class: "sign-in", submit },
    h("h1", null, "Sign in"),
    session.hasProvider && h("p", null, h("a", { href: "oidc/start" }, "Sign in with SSO")),
    h(
      "p",
      { class: "hint" },
      "Use your SASL username and password. The cluster's ACLs decide what you can see and change.",
    ),
    field("Name", name),
    field("Password", password),
    problem,
    h("button", { type: "submit", class: "primary" }, "Sign in"),
  );
}
