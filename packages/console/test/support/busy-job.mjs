/** Blocks its thread for `ms`, and fails if it is asked to. @param {{ ms: number, fails?: boolean }} input */
export default function busy({ ms, fails }) {
  for (const untilMs = performance.now() + ms; performance.now() < untilMs;);
  if (fails) throw new Error('asked to fail')
}
