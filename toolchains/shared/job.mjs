import { isMainThread } from 'node:worker_threads'

export default ({ at }) => (isMainThread ? 'on the main thread' : `counted ${at.getTime()}`)
