import { isMainThread } from 'node:worker_threads'
import { PrometheusExporter } from '@opentelemetry/exporter-prometheus'
import { NodeSDK } from '@opentelemetry/sdk-node'

// Only one thread can open the port.
const metricReaders = isMainThread
  ? [new PrometheusExporter({ host: '127.0.0.1', port: Number(process.env.PORT) })]
  : []
new NodeSDK({ metricReaders }).start()
