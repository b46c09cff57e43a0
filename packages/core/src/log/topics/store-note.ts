/** The file in which a namespace's directory notes its object store. No topic can have this name. */
export const STORE_NOTE = '.store'

export const DELETION_MARK_PREFIX = '.removed-'

/** An empty file in such a directory. Only with it does a missing folder delete the topic in the store; otherwise the topic is restored. */
export const deletionMark = (topic: string, createdMs: number): string => `${DELETION_MARK_PREFIX}${topic}.${createdMs}`
