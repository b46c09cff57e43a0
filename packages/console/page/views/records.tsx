// A topic's records: the newest, a live tail, a search, and a single record.

import type { JSX } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import type { OffsetRange, ShownRecord } from '../../dist/index.js'
import { call, type InputOf, type Loaded, type OutputOf, settings, useCall, usePolling, useSearch } from '../calls.js'
import { count, counted, position, size } from '../format.js'
import { DecodeFailure, EditForm, SendForm } from '../forms.js'
import { failedByLink, useLive } from '../live.js'
import {
  Await,
  Badge,
  Card,
  Failure,
  Field,
  Heading,
  Key,
  Note,
  Preview,
  Table,
  Text,
  Time,
  TimeField,
  Value,
} from '../parts.js'
import { href, type Params, submitTo, useRepeats } from '../route.js'
import { LetterActions } from './letter-actions.js'

export const RecordLink = ({
  topic,
  record: { partition, offset },
}: {
  topic: string
  record: { partition: number; offset: number }
}): JSX.Element => (
  <a class="mono" href={href('record', { topic, partition, offset })}>
    {partition}/{offset}
  </a>
)

interface RecordTableProps {
  topic: string
  records: ShownRecord[]
  empty: string
  isComplete?: boolean
}

function RecordTable({ topic, records, ...table }: RecordTableProps): JSX.Element {
  const rows = records.map((record) => [
    <RecordLink key="place" topic={topic} record={record} />,
    <Time key="time" ms={record.timestamp} />,
    <Key key="key" shown={record.key} />,
    <span key="value" class="line">
      {record.redriven && <Badge tone="info">redriven</Badge>}
      {record.redriven?.isEdited && <Badge tone="info">edited</Badge>}
      {record.value?.decodeError !== undefined && <Badge tone="warning">not decoded</Badge>}
      <Preview shown={record.value} />
    </span>,
    size(record.bytes),
  ])
  return <Table head={['Offset', 'Time', 'Key', '*Value', '#Size']} rows={rows} {...table} />
}

const SEARCH_FIELDS = [
  ['key', 'Key', 'exactly'],
  ['grep', 'Contains', 'any text'],
  ['where', 'Where', 'a=1 && b.c=2'],
  ['from', 'From', 'Time or offset'],
  ['to', 'To', 'Time or offset'],
  ['partition', 'Partition', 'all'],
]

export function Records({ params }: { params: Params }): JSX.Element {
  const { topic = '', key, grep, where, from, to, tail, before } = params
  const partition = params['partition'] === undefined ? undefined : Number(params['partition'])
  const isSearch = [key, grep, where, from, to].some((given) => given !== undefined)
  const [start, end] = [from, to].map((given) => (given === undefined ? undefined : position(given)))
  const search = { topic, key, grep, where: where?.split(' && '), from: start, to: end, partition }
  const form = useRef<HTMLFormElement>(null)
  const repeats = useRepeats()
  // The fields follow the URL, and keep the focus.
  useEffect(() => form.current!.reset(), [JSON.stringify(search)])
  return (
    <>
      {params['send'] !== undefined && <SendForm topic={topic} />}
      <Card>
        <form ref={form} class="filters" aria-label="Search the records" onSubmit={submitTo('topic', { topic })}>
          {SEARCH_FIELDS.map(([name, label, placeholder]) => {
            const Input = name === 'from' || name === 'to' ? TimeField : Field
            return <Input key={name} label={label} name={name} placeholder={placeholder} defaultValue={params[name]} />
          })}
          <button type="submit" class="primary">
            Search
          </button>
        </form>
        {isSearch ? (
          <Search key={JSON.stringify([search, repeats])} input={search} />
        ) : tail === undefined ? (
          <Page topic={topic} partition={partition} before={before} />
        ) : (
          <Tail key={partition} topic={topic} partition={partition} />
        )}
      </Card>
    </>
  )
}

function Page({
  topic,
  partition,
  before,
}: {
  topic: string
  partition: number | undefined
  before: string | undefined
}): JSX.Element {
  const offsets = before?.split('-').map((offset, index) => [partition ?? index, Number(offset)])
  const page = useCall('records', { topic, partition, before: offsets && Object.fromEntries(offsets) })
  const kind = useLive().value?.topics.find(({ name }) => name === topic)?.kind
  return (
    <>
      <div class="status">
        <span>{before === undefined ? 'The newest records' : 'Older records'}</span>
        {before !== undefined && (
          <a class="button" href={href('topic', { topic, partition })}>
            Newest
          </a>
        )}
        {!settings.isReadOnly && kind !== 'entities' && (
          <a class="button" href={href('topic', { topic, partition, send: 1 })}>
            Send a record
          </a>
        )}
        <a class="button" href={href('topic', { topic, partition, tail: 1 })}>
          Live tail
        </a>
      </div>
      <Await of={page}>
        {({ records, older, before }) => (
          <>
            <RecordTable topic={topic} records={records} empty="There are no records here." />
            {older > 0 && (
              <footer>
                {counted(older, 'older offset')}
                <a class="button" href={href('topic', { topic, partition, before: Object.values(before).join('-') })}>
                  Older
                </a>
              </footer>
            )}
          </>
        )}
      </Await>
    </>
  )
}

const TAIL_ROWS = 100

function Tail({ topic, partition }: { topic: string; partition: number | undefined }): JSX.Element {
  const [state, setState] = useState<Loaded<ShownRecord[]> & { skipped: number }>({ skipped: 0 })
  const after = useRef<Record<string, number> | undefined>(undefined)
  usePolling(async (signal) => {
    try {
      const page = await call('records', { topic, partition, after: after.current }, { signal })
      const skipped = after.current === undefined ? 0 : page.older
      after.current = page.after
      setState((before) => ({
        value: [...page.records, ...(before.value ?? [])].slice(0, TAIL_ROWS),
        skipped: before.skipped + skipped,
      }))
    } catch (error) {
      if (!signal.aborted) setState((before) => ({ ...before, error: error as Error }))
    }
    return 1000
  }, topic)
  return (
    <>
      <div class="status">
        <span>
          <span class={state.error ? 'dot live bad' : 'dot live good'} /> Live
          {state.skipped > 0 &&
            `: records arrive faster than they can be shown, so ${count(state.skipped)} were left out`}
        </span>
        <a class="button" href={href('topic', { topic, partition })}>
          Stop
        </a>
      </div>
      <Await of={state}>
        {(records) => <RecordTable topic={topic} records={records} empty="Waiting for the first record." />}
      </Await>
    </>
  )
}

const ENDS: Record<OutputOf<'search'>['end'], string> = {
  running: 'Cancelled.',
  cancelled: 'Cancelled.',
  complete: 'Complete.',
  limit: 'Stopped at the limit.',
  failed: 'Failed.',
}

/** `earlier` holds the results from before the user last clicked Continue. */
function Search({ input }: { input: InputOf<'search'> }): JSX.Element {
  const [earlier, setEarlier] = useState<{ records: ShownRecord[]; covered?: OffsetRange[]; attempt: number }>({
    records: [],
    attempt: 0,
  })
  const { value, error, isRunning, cancel } = useSearch(
    'search',
    { ...input, covered: earlier.covered },
    earlier.attempt,
  )
  const records = [...earlier.records, ...(value?.records ?? [])]
  const covered = value?.covered ?? earlier.covered ?? []
  const resume = (): void => setEarlier({ records, covered, attempt: earlier.attempt + 1 })
  const ending = isRunning ? 'Searching…' : error ? ENDS.failed : ENDS[value?.end ?? 'cancelled']
  return (
    <>
      <div class="status">
        <output>
          <strong>{ending}</strong> {count(records.length)} found
          {value && ` in ${count(value.searched)} of ${counted(value.total, 'record')}`}
          {value !== undefined && value.lost > 0 && `, of which the log has lost ${count(value.lost)}`}
          {value?.undecoded !== undefined && `; ${counted(value.undecoded, 'value')} could not be decoded`}
        </output>
        {isRunning && <progress aria-label="Progress of the search" value={value?.searched} max={value?.total} />}
        {isRunning && (
          <button type="button" onClick={cancel}>
            Cancel
          </button>
        )}
        {!isRunning && value?.end !== 'complete' && error?.code !== 'INVALID_ARGUMENT' && (
          <button type="button" onClick={resume}>
            Continue
          </button>
        )}
        <a class="button" href={href('topic', { topic: input.topic })}>
          Clear
        </a>
      </div>
      <Failure error={error ?? (value?.error === undefined ? undefined : { message: value.error })} />
      {(records.length > 0 || (!isRunning && value !== undefined)) && (
        <RecordTable
          topic={input.topic}
          records={records}
          empty="None of the searched records match."
          isComplete={value?.end === 'complete' && value.matches === value.records.length}
        />
      )}
      {covered.length > 0 && (
        <details>
          <summary>Offsets that were searched</summary>
          <p class="mono">{covered.map(({ partition, from, to }) => `${partition}/${from} to ${to - 1}`).join(', ')}</p>
        </details>
      )}
    </>
  )
}

export function RecordView({ topic = '', partition, offset, edit }: Params): JSX.Element {
  const place = { topic, partition: Number(partition), offset: Number(offset) }
  const loaded = useCall('record', place)
  const [failure, setFailure] = useState<Error>()
  const overview = useLive().value
  const download = async (): Promise<void> => {
    const text = atob((await call('recordBytes', place)).base64 ?? '')
    const bytes = new Uint8Array(text.length).map((_zero, index) => text.charCodeAt(index))
    const link = Object.assign(document.createElement('a'), { download: `${topic}-${partition}-${offset}.bin` })
    link.href = URL.createObjectURL(new Blob([bytes], { type: 'application/octet-stream' }))
    link.click()
    setTimeout(() => URL.revokeObjectURL(link.href), 60_000)
  }
  return (
    <>
      <Heading
        kind={
          <>
            Record of <a href={href('topic', { topic })}>{topic}</a>
          </>
        }
        title={`${partition}/${offset}`}
      >
        {loaded.value?.deadLetter && edit === undefined && <LetterActions choice={place} />}
        <button type="button" onClick={() => download().catch(setFailure)}>
          Download the value
        </button>
      </Heading>
      <Failure error={failure} />
      {edit !== undefined && <EditForm key={`${partition}/${offset}`} place={place} />}
      <Await of={loaded}>
        {({ timestamp, key, headers, value, bytes, deadLetter, redriven }) => {
          const letter = deadLetter ?? redriven
          return (
            <>
              <Card>
                <dl class="facts">
                  <dt>Time</dt>
                  <dd>
                    <Time ms={timestamp} />
                  </dd>
                  <dt>Key</dt>
                  <dd>
                    <Key shown={key} />
                  </dd>
                  {letter && (
                    <>
                      <dt>{deadLetter ? 'Dead letter of' : letter.isEdited ? 'Edited copy of' : 'Redriven copy of'}</dt>
                      <dd>
                        <Text text={letter.topic} /> <RecordLink topic={letter.topic} record={letter} />, after{' '}
                        {counted(letter.attempts, 'attempt')} by{' '}
                        <a href={failedByLink(overview, letter.topic, letter.group)}>
                          <Text text={letter.group} />
                        </a>
                      </dd>
                      <dt>Error</dt>
                      <dd class="error">
                        <Text text={letter.error} />
                      </dd>
                    </>
                  )}
                </dl>
              </Card>
              <Card
                title="Value"
                aside={`${size(bytes)}${value ? `, ${value.isDecoded ? 'decoded' : value.form}` : ''}`}
              >
                <DecodeFailure shown={value} />
                <Value shown={value} />
              </Card>
              {letter?.stack !== undefined && (
                <Card title="Stack">
                  <Value shown={{ form: 'text', text: letter.stack }} />
                </Card>
              )}
              <Card title="Headers">{headers ? <Value shown={headers} /> : <Note>No headers</Note>}</Card>
            </>
          )
        }}
      </Await>
    </>
  )
}
