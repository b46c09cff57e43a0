/** The name of the header that holds a redriven record's `DeadLetter`. Only the group named there receives the record. */
export const REDRIVEN_HEADER = 'walrus-redriven'
