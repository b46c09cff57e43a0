import fs from 'node:fs'
import { expect } from 'vitest'
import { advice } from './advice.js'
import { type Host, LOG, onHosts } from './host.js'
import { row, section } from './pages.js'
import { TRIMMED } from './workload.js'

const taking = section('backup.md', 'Take a backup')
const restoring = section('backup.md', 'Restore a log on one host')
const damaged = section('runbook.md', 'A log on one host is damaged')
const full = section('full-disk.md', 'Free space on one host')
const trimming = section('retention.md', 'Trim or delete a topic')

const BACK_UP = taking.command('walrus backup ./copy --dir ./data')
const REPAIRS = [row('`--repair skip`'), row('`--repair truncate`')]
const VERIFY = damaged.command('walrus verify --dir').replace('DIR', './data')

/** Kills the application while its last trip is synced only in the write-ahead log, and erases that trip from its segment. */
async function losePower(host: Host, { keepsSegment = false } = {}): Promise<void> {
  const { site } = host
  for (let attempt = 0; ; attempt++) {
    const value = `power ${site.tripsEnd}`
    await host.application.call('appendTogether', value)
    await host.application.kill()
    if (keepsSegment ? site.isInWal(LOG, `${value} last`) : site.loseUnsynced(LOG, `${value} last`)) return
    expect(attempt, 'attempts to share the write-ahead log').toBeLessThan(20)
    await host.start()
  }
}

/** Replaces the log with the backup. */
async function restore(host: Host): Promise<void> {
  host.site.shell(`rm -rf replaced; ${restoring.command('mv data')}; ${restoring.command('cp -a copy')}`)
  host.url += '-restored'
  await host.start()
}

onHosts((procedure, hasStore) => {
  procedure([row('`LOCKED`')], 'a second process is locked out, but can read or wait for the lock', async (host) => {
    const { site } = host
    await host.application.work()
    await expect(host.open('./data')).rejects.toMatchObject({ code: 'LOCKED' })
    expect((await site.run('walrus trim trips --before end --dir ./data', 1)).stderr).toContain('LOCKED')
    const reader = await host.open('./data', { readOnly: true })
    await reader.expectRecords('trips')
    await reader.stop()

    const waiting = host.open('./data', { lockWaitMs: 600_000 })
    await host.application.kill()
    host.application = await waiting
    await host.application.expectIntact()
  })

  procedure(
    [row('After a power failure'), row('A log or node does not start')],
    'records that are only in the write-ahead log are replayed, even if their disk is mounted late',
    async (host) => {
      const { site } = host
      await host.application.work()
      await losePower(host)
      await site.expectUnchanged(['data'], async () => {
        for (const line of ['verify', 'stats', 'read trips --from 22000', 'backup ./unfinished']) {
          const { stdout, stderr } = await site.run(`walrus ${line} --dir ./data`, 1)
          expect(stdout + stderr).toContain('only in the write-ahead log')
        }
      })
      site.shell(`mv ${LOG}/trips unmounted; mkdir ${LOG}/trips`)
      await site.expectUnchanged(['data'], () => expect(host.start()).rejects.toThrow('is missing or empty'))
      site.shell(`rmdir ${LOG}/trips; mv unmounted ${LOG}/trips`)
      await (await host.start()).expectIntact()
    },
  )

  procedure(
    [taking, restoring],
    'a backup restores the log, and cannot be overwritten by another log',
    async (host) => {
      const { site } = host
      const earlier = await host.application.work()
      await site.run(BACK_UP)
      await host.application.call('appendTrips', 2000)
      const backedUp = await host.application.work()

      // An interrupted backup leaves the previous backup intact.
      await site.run(BACK_UP, null, { WALRUS_TEST_KILL_AT: 'copy/.*trips.*0+2[3-9]\\d{3}\\.log' })
      site.shell('cp -a copy previous')
      site.revertTo(earlier)
      const previous = await site.application({ dir: 'previous', options: {} })
      await previous.expectIntact()
      await previous.stop()
      site.ledger = structuredClone(backedUp)

      if (hasStore) {
        await host.application.call('stored')
        await site.run(taking.command('walrus backup ./copy --dir s3://'))
      } else await site.run(BACK_UP)
      await site.run(taking.command('walrus verify'))
      await host.application.work()
      await host.application.stop()

      await site.run('walrus topic create trips --dir ./other')
      await site.expectUnchanged(['copy', 'data'], async () => {
        await site.run(BACK_UP.replace('./data', './other'), 2)
        // The source and target are swapped by mistake.
        await site.run('walrus backup ./data --dir ./copy', 2)
      })
      if (hasStore) {
        site.shell('cp -a copy trial')
        const before = site.bucket.keys('')
        await expect(host.open('./trial')).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
        expect(site.bucket.keys('')).toEqual(before)
      }
      site.revertTo(backedUp)
      await restore(host)
      await host.application.expectIntact()
    },
  )

  if (!hasStore) {
    procedure([damaged], 'the advised repair replays the write-ahead log, or accepts its loss', async (host) => {
      const { site } = host
      await losePower(host)
      const { stderr } = await site.run('walrus stats --dir ./data', 1)
      await site.run(advice('core/log/wal/wal-check.ts', 'verify', stderr))
      await site.run(VERIFY)
      await (await host.start()).expectIntact()

      await losePower(host, { keepsSegment: true })
      site.shell(`rm -r ${LOG}/.wal`)
      // Each advice names one topic.
      let stats = await site.run('walrus stats --dir ./data', 1)
      while (stats.code !== 0) {
        await site.run(advice('core/log/wal/wal-replay.ts', 'verify', stats.stderr), 1)
        stats = await site.attempt('walrus stats --dir ./data')
      }
      await (await host.start()).expectIntact()
    })

    procedure([restoring], 'one topic is restored, and its groups are rewound', async (host) => {
      const { site } = host
      await host.application.work()
      const { records, position } = structuredClone(site.ledger)
      await site.run('walrus backup ./nightly --dir ./data')
      await host.application.work()
      await host.application.call('consume', 'trips', 'reports', site.tripsEnd - site.ledger.cursors.reports[0])
      await host.application.stop()
      site.shell(`rm -r ${LOG}/trips ${LOG}/watermarks; cp -a nightly/default/trips ${LOG}`)
      const trips = records['trips/0']
      site.revertTo({ ...site.ledger, position, records: { ...site.ledger.records, 'trips/0': trips } })
      site.ledger.cursors = { ...site.ledger.cursors, reports: [site.tripsEnd] }
      await (await host.start()).expectIntact()
    })
  }

  procedure([row('`DISK_FULL`'), full, trimming], 'a trim frees a full disk', async (host) => {
    const { site } = host
    site.isSpent = true
    await host.application.work()
    await host.application.expectLedger()
    site.shell('touch data.full')
    await expect(host.application.call('appendTrips', 100_000)).rejects.toMatchObject({ code: 'DISK_FULL' })
    await host.application.kill()
    // Only a log that offloads segments has a reserve file, and an earlier full disk may have used it up.
    site.shell(`mv ${LOG}/.reserve . || true`)
    const trim = trimming.command('walrus trim').replace('access', 'trips').replace('200000', String(TRIMMED))
    await site.run(trim)
    await site.run(trim)
    site.forgetTrips(0, TRIMMED)
    await (await host.start()).expectIntact()
  })

  procedure(
    [row('Any other `SEGMENT_CORRUPT`'), damaged, ...REPAIRS],
    'a damaged log is restored or repaired',
    async (host) => {
      const { site } = host
      site.isSpent = true
      const backedUp = await host.application.work()
      await site.run(BACK_UP)
      const before = await host.application.work()
      // Corrupt the batch with offsets 21,250 to 21,499.
      site.damage(host.segmentWith(21_000).file, 'trip 21300')
      await expect(host.application.call('read', 'trips')).rejects.toMatchObject({ code: 'SEGMENT_CORRUPT' })
      await site.expectUnchanged(['data/default/trips'], async () => {
        expect((await site.run(`${VERIFY} --repair skip`, hasStore ? 2 : 1)).stderr).toMatch(/LOCKED|object store/)
      })
      await host.application.stop()
      expect((await site.run(VERIFY, 1)).stdout).toContain(host.segmentWith(21_000).file)
      site.shell('mv data damaged')

      if (hasStore) await (await host.start()).expectIntact()
      for (const repair of hasStore ? [] : ['skip', 'truncate']) {
        site.shell('rm -rf data; cp -a damaged data')
        const line = `${VERIFY} ${damaged.command(`--repair ${repair}`)}`
        await site.run(line, 1)
        await site.run(VERIFY)
        await site.expectUnchanged(['data'], () => site.run(line))
        expect(site.files('data', /\.damaged-/)).not.toEqual([])
        site.ledger = structuredClone(before)
        site.forgetTrips(21_250, repair === 'skip' ? 21_500 : undefined)
        if (repair === 'truncate') site.revertTo({ ...site.ledger, position: null })
        await (await host.start()).expectIntact()
        if (repair === 'skip') await host.application.stop()
      }
      await host.application.stop()
      site.ledger = backedUp
      await restore(host)
      await host.application.expectIntact()
    },
  )

  procedure([damaged], 'a damaged partition.state is deleted, or ignored by recovery', async (host) => {
    const { site } = host
    await host.application.work()
    await host.application.stop()
    const file = `${LOG}/trips/0/partition.state`
    fs.writeFileSync(site.path(file), fs.readFileSync(site.path(file)).fill(1))
    expect((await site.run(VERIFY, 1)).stdout).toContain(file)
    site.shell(`rm ${file}`)
    await (await host.start()).expectIntact()
    await host.application.stop()
    fs.writeFileSync(site.path(file), fs.readFileSync(site.path(file)).fill(1))
    await (await host.start({ recovery: 'truncate' })).expectIntact()
  })
})
