/**
 * @typedef {object} Scenario
 * @property {string} loads the names of the loads in `loads/`, separated by spaces
 * @property {{ writers?: 'inline', shared?: boolean }} [open] options of `Walrus.open`
 * @property {number} [steps] how many steps each process takes before the recording may end
 * @property {number} [extraMs] how long the recording lasts after that, at least
 * @property {number} [processes]
 * @property {number} [kills] how many processes of each round die between a write and its sync
 * @property {boolean} [readsFirst] whether each process reads the log read-only before it opens it for writing
 * @property {number} [disks]
 * @property {boolean} [isCluster] whether each disk has a node
 * @property {import('./work.js').Work[]} [work] the background work into which cuts must fall
 */

/** @type {Record<string, Scenario>} */
export const SCENARIOS = {
  append: { loads: 'append idempotent' },
  inline: { loads: 'append idempotent', open: { writers: 'inline' } },
  restart: { loads: 'append idempotent wal', kills: 2, readsFirst: true },
  takeover: { loads: 'append', open: { shared: true }, processes: 2, kills: 2 },
  // The first checkpoint begins 10 s after the write-ahead log.
  wal: { loads: 'wal', extraMs: 11_000, work: ['checkpoint'] },
  admin: { loads: 'admin', steps: 25 },
  creation: { loads: 'admin', kills: 3, steps: 25 },
  epochs: { loads: 'epochs', kills: 3, steps: 20 },
  'shared-epochs': { loads: 'epochs', open: { shared: true }, processes: 2, kills: 2, steps: 20 },
  cleanup: { loads: 'retention compaction', steps: 300, work: ['compaction', 'compression'] },
  groups: { loads: 'groups' },
  transactions: { loads: 'transactions' },
  schedules: { loads: 'schedules' },
  entities: { loads: 'entities' },
  queue: { loads: 'queue', work: ['trim'] },
  'shared-queue': { loads: 'queue', open: { shared: true }, processes: 2, kills: 1, steps: 60, work: ['trim'] },
  backup: { loads: 'retention backup', disks: 2 },
  unsynced: { loads: 'unsynced', steps: 400 },
  shared: {
    loads: 'idempotent groups transactions schedules entities',
    open: { shared: true },
    processes: 2,
    kills: 1,
  },
  mixed: { loads: 'idempotent wal admin retention compaction groups transactions schedules entities', steps: 600 },
  cluster: { loads: 'append idempotent transactions', disks: 3, isCluster: true },
}

/**
 * Each sabotage breaks a promise, and names the scenario that must notice it. `os` acknowledges without syncing, and the others omit the
 * syncs of files or of directories.
 *
 * @type {Record<string, string>}
 */
export const SABOTAGES = { os: 'append', data: 'append', directory: 'admin' }
