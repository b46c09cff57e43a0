// @ts-check
import { workerData } from 'node:worker_threads'
import { Walrus } from '#actors/index.js'

const walrus = await Walrus.attach(workerData.handle)
;(await walrus.queue('jobs')).work(new URL('./log-job-handler.js', import.meta.url))
