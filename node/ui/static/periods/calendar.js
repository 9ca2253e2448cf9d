// The calendar of periods: a row for each workflow, and a column for each hour, day, week or month.

import { count } from "../format.js";
import { href } from "../router.js";
import { html, useState } from "../view.js";
import { Mark } from "./status.js";

const UNDATED = -1; // the column of the periods without a day

/** Splits a column into the heading that it shares with its neighbors, and its own. */
function headings(unit, { from }) {
  const length = { hour: 10, month: 4 }[unit] ?? 7;
  return [from.slice(0, length), from.slice(length + 1)];
}

/** Names the range of a selection. */
export function rangeText({ from = "", to = "" }) {
  if (!from) return "no date";
  const format = (bound, minutes) => bound.replace(/T(..)/, ` $1:${minutes}`);
  return from === to ? format(from, "00") : `${format(from, "00")} to ${format(to, "59")}`;
}

/** Returns the cells of a row, each with the indexes of its first and last column. */
function cellsOf(row, hasUndated) {
  const cells = hasUndated ? [{ ...row.undated, first: UNDATED, last: UNDATED }] : [];
  let first = 0;
  for (const cell of row.cells) {
    cells.push({ ...cell, first, last: first + cell.span - 1 });
    first += cell.span;
  }
  return cells;
}

function describe(cell) {
  if (cell.count === 0) return "no period";
  return cell.count === 1 ? cell.status : `${count(cell.count, "period")}, at worst ${cell.status}`;
}

/** @param {Props<{ calendar: API["PeriodCalendar"] }>} props */
function Headings({ calendar: { unit, columns }, hasUndated }) {
  const groups = [...Map.groupBy(columns, (column) => headings(unit, column)[0])];
  return html`
    <thead>
      <tr>
        <td rowspan="2" class="period-workflow"></td>
        ${hasUndated && html`<th rowspan="2" class="period-undated">no date</th>`}
        ${groups.map(
          ([name, { length }]) =>
            html`<th key=${name} colspan=${length} class="period-group" title=${name}>${name}</th>`,
        )}
      </tr>
      <tr>
        ${columns.map((column) => html`<th key=${column.from}>${headings(unit, column)[1]}</th>`)}
      </tr>
    </thead>
  `;
}

/**
 * A selection is { workflow, from, to, anchor }, where anchor is the range of the cell that was selected
 * first. It has no bounds for the periods without a day.
 * @param {Props<{ calendar: API["PeriodCalendar"] }>} props
 */
export function Calendar({ calendar, selection, onSelect }) {
  const { columns, rows } = calendar;
  const [focus, setFocus] = useState(null); // the one tab stop, as [row, column]
  const hasUndated = rows.some((row) => row.undated.count > 0);
  const grid = rows.map((row) => cellsOf(row, hasUndated));
  const cellAt = (y, x) => grid[y]?.find((cell) => cell.first <= x && x <= cell.last);
  const ownRow = rows.findIndex((row) => row.relation === "self");
  const tabStop = (focus && cellAt(...focus)) ?? grid[ownRow].at(-1);
  const rangeOf = (cell) =>
    cell.first === UNDATED ? {} : { from: columns[cell.first].from, to: columns[cell.last].to };

  const select = (y, cell, isExtended) => {
    const { workflow } = rows[y];
    const range = rangeOf(cell);
    const canExtend =
      isExtended && range.from && selection?.from && selection.workflow === workflow;
    const anchor = canExtend ? selection.anchor : range;
    const [from] = [anchor.from, range.from].sort();
    const [, to] = [anchor.to, range.to].sort();
    onSelect({ workflow, from, to, anchor });
  };
  const isSelected = (y, cell) => {
    if (selection?.workflow !== rows[y].workflow || selection.ids) return false;
    const { from, to } = rangeOf(cell);
    return from ? to >= selection.from && from <= selection.to : !selection.from;
  };
  const onKeyDown = (event, y, cell) => {
    const position = {
      ArrowLeft: [y, cell.first - 1],
      ArrowRight: [y, cell.last + 1],
      ArrowUp: [y - 1, cell.last],
      ArrowDown: [y + 1, cell.last],
      Home: [y, grid[y][0].first],
      End: [y, grid[y].at(-1).last],
    }[event.key];
    if (!position) return;
    event.preventDefault();
    const [nextY, nextX] = position;
    const next = cellAt(nextY, nextX);
    if (!next) return;
    const row = event.target.closest("tbody").rows[nextY];
    row.querySelectorAll("button")[grid[nextY].indexOf(next)].focus();
    select(nextY, next, event.shiftKey);
  };

  const renderCell = (y, cell) => {
    const label = `${rows[y].workflow}, ${rangeText(rangeOf(cell))}: ${describe(cell)}`;
    return html`
      <td key=${cell.first} colspan=${cell.span}>
        <button
          type="button"
          title=${label}
          aria-label=${label}
          aria-pressed=${isSelected(y, cell)}
          tabindex=${cell === tabStop ? 0 : -1}
          onFocus=${() => setFocus([y, cell.first])}
          onClick=${(event) => select(y, cell, event.shiftKey)}
          onKeyDown=${(event) => onKeyDown(event, y, cell)}
        >
          <${Mark} status=${cell.status} />
        </button>
      </td>
    `;
  };
  return html`
    <table class="period-calendar" style=${{ "--columns": columns.length + Number(hasUndated) }}>
      <${Headings} calendar=${calendar} hasUndated=${hasUndated} />
      <tbody>
        ${rows.map(({ workflow, relation }, y) => {
          const parts = workflow.split("/");
          return html`
            <tr key=${workflow}>
              <th scope="row" class="period-workflow" title=${workflow}>
                ${
                  relation === "self"
                    ? html`<b>${parts[1]}</b>`
                    : html`<a href=${href("workflows", parts)}>${parts[1]}</a><small>${relation}</small>`
                }
              </th>
              ${grid[y].map((cell) => renderCell(y, cell))}
            </tr>
          `;
        })}
      </tbody>
    </table>
  `;
}
