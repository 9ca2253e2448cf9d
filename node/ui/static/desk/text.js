// Turns names and errors into text for non-programmers.

/** Converts monthly_report to "Monthly report". */
export function title(name) {
  const words = name.replace(/[_-]+/g, " ").trim();
  return words.charAt(0).toUpperCase() + words.slice(1);
}

/** Returns the URL segment for a workflow name. */
export const slug = (name) => name.replaceAll("_", "-");

/**
 * Rewords an API error for the desk.
 * @param {Record<string, any>} error
 */
export function friendlyError({ status, code, message, hint, outcome, requestId }) {
  if (outcome === "unknown") {
    const advice = requestId
      ? "Try again within ten minutes, without changing or reloading this page: it will not run twice."
      : "Check whether it did before you try again.";
    return `There was no confirmation, but this may have worked. ${advice}`;
  }
  if (status === 0 || status === 502 || status === 504) {
    return "There is no connection right now. Try again in a moment.";
  }
  if (code === "disk_full" || status === 507) {
    return "There is not enough storage space. Contact the person who sent you the link.";
  }
  if (status >= 500 || code === "upgrade_needed") {
    return (
      "This is not available right now. " +
      "Try again in a moment, or contact the person who sent you the link."
    );
  }
  const toSentence = (text) => `${text.charAt(0).toUpperCase()}${text.slice(1)}.`;
  const argument = message.match(/^the argument \w+(\S*) of \S+ (.*)$/s);
  if (argument) {
    return toSentence(
      `${argument[1] ? "part of this" : "this"} ${argument[2].replace(" or null", "")}`,
    );
  }
  const advice = !hint?.startsWith("the signature is ") && hint;
  return [message, advice].filter(Boolean).map(toSentence).join(" ");
}

/** The label of each run status. */
export const STATUS_LABELS = {
  queued: "Waiting for its turn",
  running: "Working on it",
  waiting: "Waiting for someone to answer a question",
  completed: "Done",
  failed: "It did not work",
  cancelled: "Stopped",
  gone: "No longer available",
  unavailable: "Cannot be shown right now",
};

export const isFinished = (status) => !["queued", "running", "waiting"].includes(status);

export const formatTime = (ms) =>
  new Date(Number(ms)).toLocaleString(undefined, { dateStyle: "medium", timeStyle: "short" });
