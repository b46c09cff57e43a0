// A job's handler that meets the log's full disk.

import { WalrusError } from 'walrus-log'

export default function handle() {
  throw new Error('the page was not added', { cause: new WalrusError('DISK_FULL', 'the disk has no room') })
}
