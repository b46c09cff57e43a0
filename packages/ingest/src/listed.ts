const NAMES_SHOWN_MAX = 20
const NAME_LENGTH_MAX = 60

/** Joins names for a message, and shortens long names and long lists. */
export function listed(names: readonly string[]): string {
  const shown = names
    .slice(0, NAMES_SHOWN_MAX)
    .map((name) => (name.length > NAME_LENGTH_MAX ? `${name.slice(0, NAME_LENGTH_MAX - 1)}…` : name))
  return shown.join(', ') + (names.length > shown.length ? ` and ${names.length - shown.length} more` : '')
}
