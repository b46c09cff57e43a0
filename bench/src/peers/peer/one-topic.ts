/** Why a peer skips the many-topic workloads. */
export const ONE_TOPIC = 'not measured: its driver here has one topic for each producer'
