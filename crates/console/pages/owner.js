// The choice of the team that owns a new connector or pipeline.

import { get, session } from "./api.js";
import { field, select } from "./dom.js";

/** The names of the user's teams. @param {AbortSignal} [signal] */
export async function ownTeams(signal) {
  /** @type {{teams?: {name: string, isOwn: boolean}[]}} */
  const { teams = [] } = session.hasTeams ? await get(["teams"], {}, signal) : {};
  return teams.filter((team) => team.isOwn).map((team) => team.name);
}

/** A field that exists only for members of a team. @param {AbortSignal} [signal] */
export async function ownerChoice(signal) {
  const teams = await ownTeams(signal);
  const list = select([["", "You"], ...teams.map((name) => /** @type {[string, string]} */ ([name, `Team ${name}`]))], "");

  return {
    field: teams.length > 0 && field("Owner", list, "It runs with its owner's permissions."),
    team: () => list.value,
    options: () => (list.value ? ["--team", list.value] : []),
  };
}
