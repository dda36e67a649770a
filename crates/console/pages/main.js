// The frame around the pages: shows the page of the address, and the signed-in user.

import { AccessPage } from "./access.js";
import { change, folder, loadSession, session } from "./api.js";
import { AuditPage } from "./audit.js";
import { BoardPage } from "./board.js";
import { BoardsPage } from "./boards.js";
import { ConnectorsPage } from "./connectors.js";
import { CostPage } from "./cost.js";
import { button, failure, fill, h, select } from "./dom.js";
import { FlowPage } from "./flow.js";
import { GroupPage } from "./group.js";
import { GroupsPage } from "./groups.js";
import { useKeys } from "./keys.js";
import { ViewPage, ViewsPage } from "./materialized.js";
import { NodePage } from "./node.js";
import { OverviewPage } from "./overview.js";
import { ReviewPage } from "./review.js";
import { SchemaPage, SchemasPage } from "./schemas.js";
import { signIn } from "./sign-in.js";
import { SqlPage } from "./sql.js";
import { StartPage } from "./start.js";
import { TeamPage, TeamsPage } from "./teams.js";
import { TopicPage } from "./topic.js";
import { TopicsPage } from "./topics.js";
import { WebhookPage, WebhooksPage } from "./webhooks.js";

const main = /** @type {HTMLElement} */ (document.querySelector("main"));
const clusters = /** @type {HTMLElement} */ (document.querySelector("#clusters"));
const user = /** @type {HTMLElement} */ (document.querySelector("#user"));

/** The parts of an address such as `#/topics/orders?partition=0`. */
function here() {
  const [path, query] = location.hash.replace(/^#\/?/, "").split("?");
  const [first, second, third] = path.split("/").map(decode);
  return { first, second, third: third || "messages", parameters: new URLSearchParams(query) };
}

/** The title of the browser tab. */
function title() {
  const { first, second, third, parameters } = here();
  const link = document.querySelector(`nav a[href="#/${CSS.escape(first)}"], nav a[href^="#/${CSS.escape(first)}/"]`);
  const parts = [
    parameters.get("record")?.replace("-", ":"),
    parameters.get("find"),
    first === "topics" && second && third !== "messages" && third,
    second,
    !second && link?.textContent,
    "Ottla",
  ];
  return parts.filter(Boolean).join(" · ");
}

/** The page of this address. */
function page() {
  const { first, second, third, parameters } = here();
  switch (first) {
    case "":
      return new OverviewPage();
    case "flow":
      return new FlowPage(parameters);
    case "topics":
      return second ? new TopicPage(second, third, parameters) : new TopicsPage();
    case "groups":
      return second ? new GroupPage(second) : new GroupsPage();
    case "schemas":
      return second ? new SchemaPage(second) : new SchemasPage();
    case "connectors":
      return new ConnectorsPage(second);
    case "webhooks":
      return second ? new WebhookPage(second) : new WebhooksPage();
    case "nodes":
      return new NodePage(second);
    case "cost":
      return new CostPage(second);
    case "access":
      return second === "review" ? new ReviewPage(parameters) : new AccessPage();
    case "teams":
      return second ? new TeamPage(second) : new TeamsPage();
    case "audit":
      return new AuditPage(parameters);
    case "sql":
      return new SqlPage(["query", "question"].includes(second) ? "question" : "streaming", parameters);
    case "views":
      return second ? new ViewPage(second) : new ViewsPage();
    case "boards":
      return second ? new BoardPage(second) : new BoardsPage();
    case "start":
      return new StartPage();
    default:
      return h("p", null, "There is no such page. ", h("a", { href: "#/" }, "Go to the overview"));
  }
}

/** @param {string} text */
function decode(text) {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

function show() {
  const { first, second, third, parameters } = here();
  document.title = title();
  for (const link of document.querySelectorAll("header nav a")) {
    const isHere = link.getAttribute("href")?.split("/")[1] === first;
    if (isHere) link.setAttribute("aria-current", "page");
    else link.removeAttribute("aria-current");
  }
  // Dialogs belong to the page that the user has left.
  for (const dialog of document.querySelectorAll("dialog")) dialog.close();
  const shown = main.firstElementChild;
  if (first === "topics" && shown instanceof TopicPage && shown.goTo(second, third, parameters)) return;
  fill(main, session.needsSignIn ? signIn(begin) : page());
  // On a phone, only some links of a navigation fit.
  for (const link of document.querySelectorAll("nav [aria-current]")) link.scrollIntoView({ block: "nearest", inline: "nearest" });
  window.scrollTo(0, 0);
}

/** A list of the clusters. It keeps the kind of page, since another cluster has other topics. */
function clusterList() {
  const names = session.clusters ?? [];
  if (names.length === 0) return null;
  const options = /** @type {[string, string][]} */ (names.map((name) => [name, name]));
  const go = () => {
    const own = session.cluster ? folder.replace(/\/clusters\/[^/]+$/, "") : folder;
    location.href = `${own}${list.value ? `/clusters/${list.value}` : ""}/#/${here().first}`;
  };
  const list = select([["", "Default cluster"], ...options], session.cluster ?? "", { "aria-label": "Cluster", change: go });
  return list;
}

async function begin() {
  try {
    await loadSession();
  } catch (error) {
    fill(main, failure(error), button("Try again", begin));
    return;
  }
  fill(clusters, clusterList());
  document.getElementById("audit")?.toggleAttribute("hidden", !session.hasAudit);
  document.getElementById("teams")?.toggleAttribute("hidden", !session.hasTeams);
  const signOut = async () => {
    const { signOutUrl } = await change("DELETE", ["session"]);
    if (signOutUrl) location.href = signOutUrl;
    else await begin();
  };
  fill(
    user,
    session.user ? [h("a", { href: "#/access/review", title: "Your groups and permissions" }, session.user), button("Sign out", signOut, { class: "quiet" })] : [],
  );
  show();
}

useKeys(/** @type {HTMLElement} */ (document.querySelector("#keys")));
window.addEventListener("hashchange", show);
window.addEventListener("signed-out", () => {
  if (!session.needsSignIn) {
    session.needsSignIn = true;
    show();
  }
});
begin();
