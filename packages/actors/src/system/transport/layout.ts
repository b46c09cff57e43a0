import { ARENA_CHUNKS_MAX, LINE_WORDS } from '../../runtime/memory/layout.js'

/**
 * The shared control memory of one actor system: who may write which word. Offsets are in 32-bit words; words that
 * different threads write stand on different pairs of cache lines. `docs/internals/memory-model.md` says why what is done here is
 * sound. Rings of lanes, credit cells and large messages lie in the arena.
 */

/** Numbers of threads; thread 0 opened the system and starts, watches and replaces all others. */
export const THREADS_MAX = 256
/** Words of one bit a thread. */
export const THREAD_BIT_WORDS = THREADS_MAX / 32

// Header: one line. Written by the opener.
export const ACTOR_MEMORY_MAGIC = 0x4143_4c57
export const HEADER_MAGIC_AT = 0
/** 0 open, 1 closed: no thread sends any more. Written by the opener, before all bells are rung. */
export const HEADER_STATE_AT = 1
export const SYSTEM_OPEN = 0
export const SYSTEM_CLOSED = 1
/** One past the highest number that a thread ever had: words of bits above it need no look. Written by thread 0. */
export const HEADER_THREADS_AT = 2
/** 1: threads look for work for a moment before they sleep. Written by the opener, before others start. */
export const HEADER_POLLING_AT = 3

// A thread's record.
export const THREADS_AT = LINE_WORDS
/** Written by thread 0; by the thread itself from FREE to STARTING where it is attached, to RUNNING and to DONE. */
export const THREAD_STATE_AT = 0
export const THREAD_FREE = 0
export const THREAD_STARTING = 1
export const THREAD_RUNNING = 2
/** Its code does not run any more; its number is not reused yet. */
export const THREAD_ENDED = 3
/** It has ended itself as it was told to, and is about to exit. Written by the thread. */
export const THREAD_DONE = 4
/** It has the number, and not yet its life. */
export const THREAD_TAKEN = 5
/** Counts the threads that had this number, from 1. Moved by thread 0 before it starts the next one. */
export const THREAD_LIFE_AT = 1
/** 0 evented, 1 blocking. Written by thread 0. */
export const THREAD_LOOP_AT = 2
export const LOOP_EVENTED = 0
export const LOOP_BLOCKING = 1
/** Written by: the thread (sleeping), any other (awake). See `lanes/doorbell.ts`. */
export const THREAD_DOORBELL_AT = LINE_WORDS
/** Turns of its loop. Written by the thread, plainly: thread 0 looks whether it moves. */
export const THREAD_HEARTBEAT_AT = 2 * LINE_WORDS
/** Dead letters that it has counted, by reason: some words. Written by the thread, plainly; when it has ended, by thread 0. */
export const THREAD_LETTERS_AT = THREAD_HEARTBEAT_AT + 1
/** A bit for each sending thread: set behind what it published in its lane to this one, taken by this one. */
export const THREAD_READY_AT = 3 * LINE_WORDS
/** A bit for each receiving thread: set by it behind room or credit that this one waits for, taken by this one. */
export const THREAD_ROOM_AT = 4 * LINE_WORDS
/** Arena positions of its chunks of credit cells, plus one; 0: none. Written by the thread before a cell is named. */
export const THREAD_CELLS_AT = 5 * LINE_WORDS
export const CELL_CHUNKS_MAX = 4 * LINE_WORDS
export const THREAD_WORDS = THREAD_CELLS_AT + CELL_CHUNKS_MAX

// A lane's record, for each ordered pair of threads. The sender's line, then the receiver's.
export const LANES_AT = THREADS_AT + THREADS_MAX * THREAD_WORDS
/** Position behind the last entry that is published. */
export const LANE_TAIL_AT = 0
/** The ring, see `lane-rings.ts`; 0: it has none. Written by the sender. */
export const LANE_RING_AT = 1
/** The life of the receiving thread that the lane leads to: another one does not read it. Written by the sender, behind
 *  everything else, before the ready bit. */
export const LANE_RECEIVER_LIFE_AT = 3
/** 1: the sender waits until the head has come to the position behind this word. */
export const LANE_WANTS_ROOM_AT = 4
export const LANE_ROOM_TARGET_AT = 5
/** The ring of before, 0: it was given back; and the position from which on entries lie in the present one. Written by the
 *  sender. */
export const LANE_OLD_RING_AT = 6
export const LANE_MOVED_AT = 7
/** Position up to which the receiver has taken entries. */
export const LANE_HEAD_AT = LINE_WORDS
/**
 * How many messages of the sending thread's present life actors have begun with: 24 bits, below 8 bits of that life.
 * Written by the receiver, plainly, as each message begins; read by the sender when the receiver has ended.
 */
export const LANE_BEGUN_AT = LINE_WORDS + 1
export const BEGUN_COUNT_MASK = 0xff_ffff
export const LIFE_TAG_MASK = 0xff
export const LIFE_TAG_SHIFT = 24
export const LANE_WORDS = 2 * LINE_WORDS

/** Which chunks of the arena are taken. Written by compare-and-exchange. */
export const ACTOR_ARENA_BITS_AT = LANES_AT + THREADS_MAX * THREADS_MAX * LANE_WORDS
export const ACTOR_CONTROL_WORDS = ACTOR_ARENA_BITS_AT + ARENA_CHUNKS_MAX / 32

export const threadAt = (thread: number): number => THREADS_AT + thread * THREAD_WORDS
export const laneAt = (from: number, to: number): number => LANES_AT + (from * THREADS_MAX + to) * LANE_WORDS

// A credit cell, two words in the arena: how much of what one thread sent to one actor was begun with.
export const CELL_WORDS = 2
/** Bytes, modulo 2^32, all ever. Added to by the actor's thread. */
export const CELL_BEGUN_AT = 0
/** 0, or a count of bytes with its lowest bit set: the sender waits until that many were begun with. Written by the sender. */
export const CELL_WANTED_AT = 1
/** A receipt names a cell of its sender, below 8 bits of the sender's life. */
export const RECEIPT_CELL_BITS = 20
export const RECEIPT_CELL_MASK = 2 ** RECEIPT_CELL_BITS - 1

// An entry of a lane, in words: length and kind as every lane's entries have them, then what is in it.
export const ENTRY_LENGTH = 0
/** Kind, flags and method in one word: see below. */
export const ENTRY_KIND = 1
/** Bytes of the payload behind the header. */
export const ENTRY_PAYLOAD = 2
export const ENTRY_SLOT = 3
export const ENTRY_LIFE = 4
export const ENTRY_RECEIPT = 5
export const ENTRY_ASK = 6
/** With `FLAG_BIG`: arena position of the payload. Else 0. */
export const ENTRY_BIG_AT = 7
export const ENTRY_HEADER_BYTES = 32

/** Bits 24 to 31 of the kind word. None is that of a padding entry. */
export const KIND_SHIFT = 24
export const KIND_TELL = 1
export const KIND_CONTROL = 2
/** A part of a payload whose last part comes with its own kind. */
export const KIND_PART = 3
/** Only its structures are of interest: the message that brought them was refused. */
export const KIND_STRUCTURES = 4
/** From transport to transport. */
export const KIND_SYSTEM = 5
/** The lane goes on in another ring: it stands in the slot's place. */
export const KIND_MOVED = 6
/** The sender starts over: structures, names and parts of before are forgotten. Its life stands in the life's place. */
export const KIND_FRESH = 7
/** The answer to an ask: the payload is the value alone. */
export const KIND_ANSWER = 8

/** Bits 16 to 23. */
export const ENCODING_MASK = 0x7_0000
export const ENCODING_EMPTY = 0
export const ENCODING_PACKED = 0x1_0000
/** One Uint8Array, as it is. */
export const ENCODING_BYTES = 0x2_0000
/** Packed, and behind it large bodies as they are. */
export const ENCODING_BODIES = 0x3_0000
/** Numbers and other constants, 8 bytes each. */
export const ENCODING_NUMBERS = 0x4_0000
/** One small object of numbers, short texts and constants. */
export const ENCODING_OBJECT = 0x5_0000
/** The name of the method stands before the arguments; it is known by its number from now on. */
export const FLAG_NAMED = 0x8_0000
/** The payload lies elsewhere in the arena, in a run of its own. */
export const FLAG_BIG = 0x10_0000
/** The bytes are a Buffer's. */
export const FLAG_BUFFER = 0x20_0000

/** Bits 0 to 15: number of the method on this lane; the last one is of those that have none. */
export const METHOD_MASK = 0xffff
export const METHOD_UNNUMBERED = 0xffff
