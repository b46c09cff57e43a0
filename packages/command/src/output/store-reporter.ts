// Shows the events of a log's object store on standard error: long transfers, outages, and files that were moved aside.

import type { WalrusEvent } from '@walrus-log/actors'
import { type ProgressReporter, transferShown } from './progress-reporter.js'

const PHASES = { 'store-restoring': 'download', 'store-uploading': 'upload' }

export function storeReporter(reporter: ProgressReporter): (event: WalrusEvent) => void {
  return (event) => {
    switch (event.type) {
      case 'store-restoring':
      case 'store-uploading':
        reporter.update(transferShown(PHASES[event.type], event))
        if (event.bytes >= event.bytesTotal) reporter.clear()
        return
      case 'store-failed':
        return reporter.line(`warning: retrying after an error of the store: ${event.error.message}`)
      case 'store-incomplete':
        return reporter.line(`warning: ${event.error.message}`)
      case 'store-put-aside':
        return reporter.line(
          `warning: another host has written the log since; it is restored from the bucket, and the old files are in ${event.directory}`,
        )
    }
  }
}
