// A run's scratch directory, which is held in memory, and the application processes that use it.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import fs from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { run } from './file-systems.js'

/**
 * What `application.js` is started with.
 *
 * @typedef {object} Job
 * @property {'run' | 'check'} role
 * @property {import('./scenarios.js').Scenario} scenario
 * @property {string} root the scratch directory
 * @property {number} port the first of the nodes' ports
 * @property {number} seat tells the processes of a shared log apart
 * @property {'disk' | 'os'} durability
 */

const DISKS_MAX = 3

/** @param {string} name */
const source = (name) => fileURLToPath(new URL(name, import.meta.url))

export class Workplace {
  /** @param {string} root an empty directory @param {number} port */
  constructor(root, port) {
    this.root = root
    this.port = port
    run('mount -t tmpfs power', root)
    fs.mkdirSync(this.at('fuse'))
    for (let disk = 0; disk < DISKS_MAX; disk++) fs.mkdirSync(this.at('mount', disk))
    // GCC knows C23 by that name only from version 14 on, and the nightly workflow's image has 13.
    run('cc -std=gnu2x -O2 -o', this.at('disk'), source('disk.c'))
    run('cc -std=gnu2x -O2 -shared -fPIC -o', this.at('preload.so'), source('preload.c'))
  }

  /** @param {string} name @param {number | ''} disk */
  at(name, disk = '') {
    return path.join(this.root, `${name}${disk}`)
  }

  /** Starts an application, which ends with this process at the latest. @param {Omit<Job, 'root' | 'port'>} job @param {Record<string, string>} env */
  start(job, env = {}) {
    const words = [source('application.js'), JSON.stringify({ ...job, root: this.root, port: this.port })]
    const child = spawn(process.execPath, words, { stdio: ['ignore', 'pipe', 'pipe', 'ipc'], env })
    const application = { child, output: '', ended: once(child, 'close') }
    for (const stream of [child.stdout, child.stderr])
      stream?.on('data', (bytes) => {
        application.output += bytes
      })
    return application
  }
}
