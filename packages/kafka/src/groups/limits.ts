import { GROUP_RECORD_BYTES_MAX } from '@walrus-log/core'

/** Limit on groups with a stored record. At the limit, a new group evicts an empty group's record. That group's cursors are kept. */
export const GROUPS_MAX = 10_000
/** Limit on members per group. Most requests take time in proportion to the number of members. */
export const MEMBERS_MAX = 1000
/** Limit on a group's names, subscriptions and assignments. The remaining eighth of the record is for encoding overhead. */
export const GROUP_BYTES_MAX = (GROUP_RECORD_BYTES_MAX / 8) * 7
/** Limit on the combined size of all groups. */
export const COORDINATOR_BYTES_MAX = 64 * 1024 * 1024
/** The fixed size counted for each member, in addition to the data that it sends. */
export const MEMBER_BYTES = 200
/** Limit on the classic protocols offered by one member. Clients offer two or three. */
export const PROTOCOLS_MAX = 32
export const PATTERN_LENGTH_MAX = 8192
/** Limit on the matcher states visited in one pass over the topics (about 0.2 s of work). A typical pattern visits 100 states per topic. */
export const PATTERN_WORK_MAX = 10_000_000

/** In the classic protocol, members choose their own session timeout. These bounds are Kafka's defaults. */
export const SESSION_MS_MIN = 6000
export const SESSION_MS_MAX = 30 * 60_000

/** In the consumer protocol, the coordinator sets the session timeout. This is Kafka's default. */
export const CONSUMER_SESSION_MS = 45_000
/** The heartbeat interval, which bounds how late a member learns that it must revoke a partition. Classic clients use the same default. */
export const HEARTBEAT_MS = 3000
/** The heartbeat interval of a member that is waiting for another member to release a partition. */
export const WAITING_HEARTBEAT_MS = 250
