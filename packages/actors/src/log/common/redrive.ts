/** The name of the header that holds a redriven record's `DeadLetter`. Only the group named there receives the record. */
export const REDRIVEN_HEADER = 'walrus-redriven'
/** Takes the place of `REDRIVEN_HEADER` in a copy that all groups receive. */
export const WAS_REDRIVEN_HEADER = 'walrus-was-redriven'
