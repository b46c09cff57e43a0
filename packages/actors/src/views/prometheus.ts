import { setImmediate } from '../runtime/timers.js'
import { checkFunction } from '../system/kernel/checks.js'
import { type Inspectable, METRICS, type Measurement, type Metric, measure } from './measurements.js'

/** The part of prom-client's `Registry` that Walrus uses. */
export interface PrometheusRegistry {
  /** Registers a metric. */
  registerMetric(metric: never): void
  /** Removes the metric with this name. */
  removeSingleMetric(name: string): void
}

interface MetricsOptions {
  /** The registry that receives the metrics. */
  registry: PrometheusRegistry
}

/**
 * Registers the metrics of an actor system and its log in a prom-client registry, under names that begin with `walrus_`. Each
 * scrape inspects the system once. A closed system reports nothing. Returns a function that removes the metrics.
 */
export function actorMetrics(system: Inspectable, options: MetricsOptions): () => void {
  checkFunction('actorMetrics', 'system', system?.inspect)
  const { registry } = options ?? {}
  checkFunction('actorMetrics', 'registry', registry?.registerMetric)
  const source = new ScrapeSnapshot(system)
  for (const metric of METRICS) registry.registerMetric(new PrometheusMetric(metric, source) as never)
  return () => {
    for (const { name } of METRICS) registry.removeSingleMetric(name)
  }
}

/** Metrics that are scraped together share one snapshot. */
class ScrapeSnapshot {
  readonly #system: Inspectable
  #taken: Promise<ReadonlyMap<string, Measurement[]>> | undefined

  constructor(system: Inspectable) {
    this.#system = system
  }

  async of(name: string): Promise<Measurement[]> {
    this.#taken ??= this.#take()
    return (await this.#taken).get(name) ?? []
  }

  async #take(): Promise<ReadonlyMap<string, Measurement[]>> {
    try {
      return await measure(this.#system)
    } finally {
      // The next scrape needs a fresh snapshot.
      setImmediate(() => {
        this.#taken = undefined
      })
    }
  }
}

/**
 * The metrics that prom-client's `AggregatorRegistry` must not add up. Every process of a shared log reports the figures of the whole log, and
 * a ratio or a flag has no sum. The others describe only the process's own actors.
 */
const NOT_SUMMED = /^walrus_(?:(?:log|store|group|queue|pool)_|actor_thread_silent$)/

/** Implements the interface that prom-client reads, without importing prom-client. */
class PrometheusMetric {
  /** Mutable, because an OpenMetrics registry strips `_total` from a counter's name and appends it to each sample instead. */
  name: string
  readonly help: string
  readonly type: 'gauge' | 'counter' | 'summary' | 'histogram'
  readonly aggregator: 'sum' | 'max'
  readonly #source: ScrapeSnapshot
  readonly #measured: string

  constructor({ name, help, isCounter, isSummary, isHistogram }: Metric, source: ScrapeSnapshot) {
    this.name = name
    this.#measured = name
    this.help = help
    this.type = isCounter ? 'counter' : isSummary ? 'summary' : isHistogram ? 'histogram' : 'gauge'
    this.aggregator = NOT_SUMMED.test(name) ? 'max' : 'sum'
    this.#source = source
  }

  async get(): Promise<object> {
    const { name, help, type, aggregator } = this
    const values = (await this.#source.of(this.#measured)).map(({ value, labels, suffix }) => ({
      value,
      labels,
      ...(suffix && { metricName: name + suffix }),
    }))
    return { name, help, type, values, aggregator }
  }

  reset(): void {}
}
