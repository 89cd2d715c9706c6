/** The cluster of a run at any moment, from what its timeline has. cluster.js draws it. */

import { History, eachEvent } from './older.js';
import { countWhile } from './pace.js';

/**
 * @typedef {import('./older.js').Run} Run
 * @typedef {import('./older.js').Fault} Fault
 * @typedef {'up' | 'down' | 'paused' | 'absent'} Process
 * @typedef {'' | 'fenced' | 'unregistered'} Standing
 * @typedef {'leader' | 'in sync' | 'eligible' | 'not in sync' | 'copy'} Role
 * @typedef {{ partition: string, role: Role, epoch: number, log: import('./older.js').Log, lost: number[] }} Replica
 * @typedef {{ name: string, process: Process, standing: Standing, replicas: Replica[], version?: string }} Broker
 * @typedef {{ name: string, process: Process, role: string, epoch: number, isObserver: boolean, version?: string }} Controller
 * @typedef {{ name: string, process: Process, partitions: string[], peers?: string[] }} Client
 * @typedef {{ partition: string, segments: import('./older.js').Segment[] }} Stored
 * @typedef {{ from: string, to: string, isCut: boolean }} BadLink
 * @typedef {{ brokers: Broker[], controllers: Controller[], clients: Client[], links: BadLink[], showsAll: boolean, store?: Stored[] }} Scene
 * @typedef {{ from: string, to: string, kind: string, isResponse: boolean, isLost: boolean }} Flow
 * @typedef {Flow & { share: number }} Flight
 */

/** The name of all clients in a link. */
export const CLIENTS = 'clients';
/** A message is on the screen for this many seconds at least. Most take a millisecond, which nobody could see. */
export const FLIGHT = 0.6;
/** With more replicas, the picture shows only the selected partition. */
const MOST_REPLICAS = 12;

/** @param {string} a @param {string} b */
export const byName = (a, b) => a.localeCompare(b, 'en', { numeric: true });

/** @param {import('./older.js').Tenure[]} tenures @param {number} time */
export const tenuresAt = (tenures, time) =>
  tenures.filter(({ from, until, taken, released }) => (from <= time && time < until) || (taken <= time && time < released));

/**
 * The partitions that the picture shows.
 * @param {string[]} all @param {string} selected @param {number} brokers
 */
export function shownPartitions(all, selected, brokers) {
  const own = all.filter((name) => !name.startsWith('__')).sort(byName);
  return own.includes(selected) && own.length * brokers <= MOST_REPLICAS ? own : [selected];
}

/**
 * What the faults do at a time: the links that are cut or disturbed, and the hosts that stand still or are down.
 * @param {Fault[]} faults @param {{ id: number, name: string }[]} nodes @param {number} time
 */
export function faultsAt(faults, nodes, time) {
  const names = new Map(nodes.map(({ id, name }) => [id, name]));
  /** @type {BadLink[]} */
  const links = [];
  /** @type {Map<string, Process>} */
  const processes = new Map();
  for (const fault of faults) {
    if (time < fault.from || time >= (fault.to ?? Infinity)) continue;
    for (const [from, to] of fault.links) {
      links.push({ from: names.get(from) ?? CLIENTS, to: names.get(to) ?? CLIENTS, isCut: fault.is_cut });
    }
    // Nodes report themselves when they are down.
    const isDown = /^crash-|^(kill|restart|power-off)-command$/.test(fault.kind);
    const process = fault.kind.startsWith('pause') ? 'paused' : isDown ? 'down' : null;
    if (process) for (const host of fault.hosts) processes.set(host, process);
  }
  return { links, processes };
}

/**
 * Values over time, by name.
 * @template T
 */
class Changes {
  constructor() {
    /** @type {Map<string, [number, T][]>} */
    this.lists = new Map();
  }

  /** @param {string} name @param {number} at @param {T} value */
  add(name, at, value) {
    if (!this.lists.get(name)?.push([at, value])) this.lists.set(name, [[at, value]]);
  }

  /** @param {string} name @param {number} time @returns {T | undefined} */
  at(name, time) {
    const list = this.lists.get(name) ?? [];
    return list[countWhile(list, ([at]) => at <= time) - 1]?.[1];
  }
}

export class Scenes {
  /** @param {Run} run */
  constructor(run) {
    this.run = run;
    /** @type {Changes<boolean>} */
    this.down = new Changes();
    /** @type {Changes<Standing>} */
    this.standing = new Changes();
    /** @type {Changes<{ role: string, epoch: number }>} */
    this.quorum = new Changes();
    /** @type {Changes<string>} */
    this.version = new Changes();
    for (const [at, node, version] of run.versions) this.version.add(node, at, version);
    /** @type {[string, History][]} */
    this.histories = [];
    this.showsAll = false;
    /** @type {(Flow & { at: number, until: number })[]} */
    this.messages = [];
    this.brokers = run.nodes.map(({ name }) => name).filter((name) => name.startsWith('broker'));
    /** The partitions that ever have a segment in the object store. @type {Set<string>} */
    this.tiered = new Set();
    eachEvent(run, ['RemoteSegmentChanged'], (event) => this.tiered.add(run.partitions[run.partition(event)].name));
    this.#readNodes();
    /** When each client sent its first message. The runner's own client is left out. @type {Map<string, number>} */
    this.clients = new Map();
    eachEvent(run.traffic, ['Message'], (_event, _kind, at, host) => {
      const name = run.hosts[host];
      const isNode = run.nodes.some((node) => node.name === name);
      if (!isNode && name !== 'admin' && !this.clients.has(name)) this.clients.set(name, at);
    });
  }

  #readNodes() {
    const { run } = this;
    eachEvent(run, ['Started', 'Stopped'], (_event, kind, at, node) => {
      this.down.add(run.actors[node], at, kind === 'Stopped');
      this.quorum.add(run.actors[node], at, { role: 'seeks leader', epoch: -1 });
    });
    eachEvent(run, ['BrokerRegistered', 'BrokerFenced', 'BrokerUnregistered', 'BrokerUnfenced'], (event, kind, at) => {
      const standing = kind === 'BrokerUnfenced' ? '' : kind === 'BrokerUnregistered' ? 'unregistered' : 'fenced';
      this.standing.add(run.actors[run.nodeIndex.get(run.get(event, 'broker')) ?? -1], at, standing);
    });
    /** @type {Record<string, string>} */
    const roles = {
      QuorumEpoch: 'seeks leader',
      QuorumResigned: 'seeks leader',
      QuorumProspective: 'seeks leader',
      QuorumCandidate: 'candidate',
      QuorumLeader: 'active',
      QuorumFollower: 'standby',
    };
    eachEvent(run, Object.keys(roles), (event, kind, at, node) => {
      this.quorum.add(run.actors[node], at, { role: roles[kind], epoch: run.get(event, 'epoch') });
    });
    for (const list of this.quorum.lists.values()) list.sort(([a], [b]) => a - b);
  }

  /** The names of the partitions that the members on a host consume. @param {string} host @param {number} time */
  #owned(host, time) {
    const { run } = this;
    const own = tenuresAt(run.tenures, time).filter(({ who }) => {
      const client = run.actors[who].split('#')[0];
      return host === (run.hosts.includes(client) ? client : 'application');
    });
    return [...new Set(own.map(({ partition }) => run.partitions[partition].name))];
  }

  /** @param {string} selected The name of a partition. */
  choose(selected) {
    const { run } = this;
    const all = [...new Set(run.partitions.map(({ name }) => name))];
    const names = shownPartitions(all, selected, this.brokers.length);
    this.showsAll = all.every((name) => name.startsWith('__') || names.includes(name));
    this.histories = names.map((name) => [name, new History(run, run.partitionNamed(name)?.index ?? 0)]);
  }

  /** @param {import('./pace.js').Pace} pace */
  follow(pace) {
    const { traffic, hosts } = this.run;
    this.messages = [];
    eachEvent(traffic, ['Message'], (event, _kind, at, host) => {
      const took = traffic.get(event, 'took');
      const until = Math.max(at + took, Math.min(pace.after(at, FLIGHT), at + FLIGHT * 1e6));
      const [kind, isResponse] = [traffic.text(event, 'kind'), traffic.get(event, 'is_response') === 1];
      this.messages.push({
        from: hosts[host],
        to: hosts[traffic.get(event, 'to')],
        kind,
        isResponse,
        isLost: took < 0,
        at,
        until,
      });
    });
  }

  /** @param {number} time @param {import('./pace.js').Pace} pace @returns {Flight[]} */
  flights(time, pace) {
    const now = pace.screen(time);
    return this.messages
      .filter(({ at, until }) => at <= time && time < until)
      .map((one) => ({ ...one, share: (now - pace.screen(one.at)) / (pace.screen(one.until) - pace.screen(one.at)) }));
  }

  /** @param {number} time @returns {Scene} */
  at(time) {
    const { run } = this;
    const { links, processes } = faultsAt(run.faults, run.nodes, time);
    for (const { name, down } of run.services) {
      if (down.slice(1).some(({ from, to }) => from <= time && time < (to ?? Infinity))) processes.set(name, 'down');
    }
    /** @type {(name: string) => Process} */
    const process = (name) => (this.down.at(name, time) ? 'down' : (processes.get(name) ?? 'up'));
    const observers = run.observers[countWhile(run.observers, ([at]) => at <= time) - 1]?.[1] ?? [];
    return {
      links,
      showsAll: this.showsAll,
      store: this.histories
        .filter(([partition]) => this.tiered.has(partition))
        .map(([partition, history]) => ({ partition, segments: [...history.at(time).store.values()] })),
      brokers: this.brokers.map((name) => ({
        name,
        process: process(name),
        standing: this.standing.at(name, time) ?? '',
        version: this.version.at(name, time),
        replicas: this.histories.flatMap(([partition, history]) => this.#replica(name, partition, history, time)),
      })),
      controllers: run.voters.map((name) => ({
        name,
        process: process(name),
        role: '',
        epoch: -1,
        isObserver: observers.includes(name),
        version: this.version.at(name, time),
        ...this.quorum.at(name, time),
      })),
      clients: [...this.clients]
        .sort(([a], [b]) => byName(a, b))
        .map(([name, first]) => ({
          name,
          process: time < first && first > 1e6 && !processes.has(name) ? 'absent' : process(name),
          partitions: this.#owned(name, time),
          peers: run.services.find((service) => service.name === name)?.peers,
        })),
    };
  }

  /** @param {string} broker @param {string} partition @param {History} history @param {number} time @returns {Replica[]} */
  #replica(broker, partition, history, time) {
    const [state, node] = [history.at(time), this.run.actors.indexOf(broker)];
    const log = state.replicas.get(node);
    const isMetadata = state.version < 0;
    if (!log || !(isMetadata || state.assigned.includes(node))) return [];
    const follows = state.isr.includes(node) ? 'in sync' : state.eligible.includes(node) ? 'eligible' : 'not in sync';
    const lost = this.run.lost
      .filter((one) => one.partition === partition && one.acknowledged <= time)
      .filter((one) => {
        return log.parts.some(
          ({ from, to, epoch }) => from <= one.offset && one.offset < to && epoch === one.leader_epoch,
        );
      });
    const role = isMetadata ? 'copy' : node === state.leader ? 'leader' : follows;
    return [{ partition, role, epoch: state.epoch, log, lost: lost.map(({ offset }) => offset) }];
  }
}
