// The thread that fetches blocks for all readers of a log. It runs until it is terminated.

import { threadData, threadPort } from '@walrus-log/actors/internal/runtime/threads/start-thread.js'
import { encodeError } from '@walrus-log/core'
import { openStore } from '../s3/s3-store.js'
import { SharedCache } from './block-cache.js'
import { Fetcher } from './fetcher.js'
import {
  answer,
  type DropRequest,
  type FetchingStart,
  type FetchRequest,
  fetchingChannel,
  listen,
  post,
} from './messages.js'

const { channel, store, cache, timeoutMs, missingChannel } = threadData<FetchingStart>()
const fetcher = new Fetcher(openStore(store, { timeoutMs }), new SharedCache(cache), () => performance.now())

listen<FetchRequest | DropRequest>(fetchingChannel(channel), (request) => {
  if ('drop' in request) for (const block of request.drop) fetcher.drop(block)
  else {
    fetcher.fetch(request.block, request.ahead).then(
      (value) => {
        if (value === 'missing' && missingChannel !== undefined) post(missingChannel, request.block.key)
        answer(request, { value })
      },
      (error) => answer(request, { error: encodeError(error) }),
    )
  }
})
threadPort().postMessage('listening')
