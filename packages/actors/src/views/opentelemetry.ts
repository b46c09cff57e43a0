import { HISTOGRAM_SUFFIXES } from '../log/stats/queue-metrics.js'
import { checkFunction } from '../system/kernel/checks.js'
import { type Inspectable, METRICS, measure } from './measurements.js'

interface Described {
  /** Describes what the instrument measures. */
  description?: string
}

/** The part of OpenTelemetry's `Meter` that Walrus uses. */
export interface OpenTelemetryMeter {
  /** Creates a gauge. */
  createObservableGauge(name: string, options?: Described): OpenTelemetryInstrument
  /** Creates a counter. */
  createObservableCounter(name: string, options?: Described): OpenTelemetryInstrument
  /** Registers a callback that takes the measurements at each collection. */
  addBatchObservableCallback(callback: BatchCallback, instruments: never[]): void
  /** Removes a callback that `addBatchObservableCallback` registered. */
  removeBatchObservableCallback(callback: BatchCallback, instruments: never[]): void
}

// biome-ignore lint/suspicious/noExplicitAny: the library's type is opaque here
type OpenTelemetryInstrument = any

interface BatchResult {
  /** Records one measurement. */
  observe(instrument: never, value: number, attributes?: Record<string, string | number>): void
}

type BatchCallback = (result: BatchResult) => Promise<void>

/**
 * Reports an actor system to an OpenTelemetry meter. The metrics are those of `actorMetrics`, with dots for underscores in
 * their names. OpenTelemetry cannot observe a histogram, so its buckets, sum and count are three counters. Each collection inspects the system once. Returns a function that stops the reporting.
 */
export function observeActors(system: Inspectable, meter: OpenTelemetryMeter): () => void {
  checkFunction('observeActors', 'system', system?.inspect)
  checkFunction('observeActors', 'meter', meter?.createObservableGauge)
  const instruments = METRICS.flatMap(({ name, help, isCounter, isHistogram }) =>
    (isHistogram ? HISTOGRAM_SUFFIXES : [undefined]).map((suffix) => {
      const options = { description: help }
      const dotted = `${name.replace(/_total$/, '')}${suffix ?? ''}`.replaceAll('_', '.')
      const instrument =
        isCounter || isHistogram
          ? meter.createObservableCounter(dotted, options)
          : meter.createObservableGauge(dotted, options)
      return { name, suffix, instrument }
    }),
  )
  const observe: BatchCallback = async (result) => {
    const measured = await measure(system)
    for (const { name, suffix, instrument } of instruments) {
      for (const each of measured.get(name) ?? [])
        if (each.suffix === suffix) result.observe(instrument as never, each.value, each.labels)
    }
  }
  const all = instruments.map(({ instrument }) => instrument as never)
  meter.addBatchObservableCallback(observe, all)
  return () => meter.removeBatchObservableCallback(observe, all)
}
