// The rows of the failures page, and the versions that it offers to roll back to.
import assert from "node:assert/strict";
import {
  groupError,
  groupTitle,
  isUrgent,
  mergeGroups,
  moveAdvice,
  rollbackAdvice,
} from "./failures/groups.js";

const group = (id, count, firstAt, lastAt, fields) => ({ id, count, firstAt, lastAt, ...fields });
const retries = { nextAt: 9 };
assert.deepEqual(
  mergeGroups(
    [group("both", 2, 1, 8), group("failed", 3, 4, 4)],
    [group("both", 30, 5, 6, { retries }), group("retrying", 1, 7, 7, { retries })],
  ).map((g) => [g.id, g.open, g.retrying, g.firstAt, g.lastAt, g.retries]),
  [
    ["failed", 3, 0, 4, 4, undefined],
    ["both", 2, 30, 1, 8, retries],
    ["retrying", 0, 1, 7, 7, retries],
  ],
);
assert.equal(
  groupTitle({ errorType: "MailError", target: "flow", task: "send" }),
  "MailError in send",
);
assert.equal(groupError({ run: { retry: { error: "MailError: 421" } } }), "MailError: 421");

const began = (version, rollbackTo, fields) => ({
  firstVersion: { deployment: "shop", version },
  rollbackTo,
  inCurrentVersion: true,
  open: 0,
  retrying: 1,
  ...fields,
});
const offers = (...groups) => rollbackAdvice(groups).map((a) => [a.groups, a.version, a.isCurrent]);
assert.deepEqual(offers(began(5, 4), began(5, 4), began(1), {}), [[2, 4, true]]);
assert.deepEqual(offers(began(1), began(2, 1, { errorType: "NondeterminismError" })), []);
assert.deepEqual(offers(began(6, 5), began(5, 4, { retrying: 300 })), [[1, 4, true]]);
const fixed = began(5, 4, { open: 300, inCurrentVersion: undefined });
assert.deepEqual(offers(fixed), [[1, 4, false]]);
assert.deepEqual(offers(fixed, began(7, 6)), [[1, 6, true]]);
assert.equal(rollbackAdvice([began(2, 3)])[0].hasReturned, true);

// After a rollback, an older error does not distract from the runs of the outage.
const remaining = [began(5, undefined, { retrying: 300, inCurrentVersion: false }), began(2, 1)];
const urgentIf = (from) =>
  isUrgent(rollbackAdvice(remaining)[0], remaining, { versions: [{ from }] });
assert.deepEqual([urgentIf(null), urgentIf(4)], [true, false]);
process.stdout.write("passed");

const outdated = { retries: { outdated: 2, moveVersion: { deployment: "shop", version: 3 } } };
const afterFix = [outdated, outdated, { ...outdated, inCurrentVersion: true }];
assert.deepEqual(moveAdvice(afterFix, { shop: { version: 3 } }), [
  { name: "shop", version: 3, calls: 4 },
]);
assert.deepEqual(moveAdvice(afterFix, { shop: { version: 3, started: {} } }), []);
