/** Returns the name of the step, task or module in the last segment of a step selector. */
export function stepsLabel(model, steps) {
  const [number, module, ...parts] = steps.split(" > ").at(-1).split("/");
  const target = parts.join("/");
  if (target) return target === "*" ? module : target;
  const step = model.steps.get(Number(number));
  return step ? `${step.name} · step ${number}` : `step ${number}`;
}
