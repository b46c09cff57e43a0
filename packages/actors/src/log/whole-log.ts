// The calls that read a whole log. An attached thread loads this module on first use, because most attached threads only produce.

export { runBackup } from './maintenance/backup.js'
export { scanTopic } from './read/scan.js'
export { ScanPools } from './read/scan-pool.js'
