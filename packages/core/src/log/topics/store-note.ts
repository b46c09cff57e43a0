/** The file in a namespace's directory that records its object store. No topic can have this name. */
export const STORE_NOTE = '.store'

export const DELETION_MARK_PREFIX = '.removed-'

/** The name of an empty file that marks a topic as deleted. Without this marker, a topic whose folder is missing is restored from the store. */
export const deletionMark = (topic: string, createdMs: number): string => `${DELETION_MARK_PREFIX}${topic}.${createdMs}`
