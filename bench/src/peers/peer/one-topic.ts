/** Why a peer skips the many-topic workloads. */
export const ONE_TOPIC = 'not measured: its driver supports only one topic per producer'
