/**
 * Maps time to places on the axis.
 *
 * A run has bursts of events with long pauses between them. By default, a pause takes little room:
 * its logarithm.
 */
class Scale {
  /** A scale for events at `times`, in any order. */
  constructor(times, isProportional) {
    const sorted = Float64Array.from(times).sort();
    let length = 0;
    for (const time of sorted) {
      if (length === 0 || time !== sorted[length - 1]) sorted[length++] = time;
    }
    this.times = sorted.subarray(0, length);
    this.places = new Float64Array(length);
    const gaps = this.times.slice(1).map((time, place) => time - this.times[place]);
    const unit = gaps.length > 0 ? gaps.sort()[gaps.length >> 1] / 4 : 1;
    const room = isProportional ? (gap) => gap / unit : (gap) => Math.log2(1 + gap / unit);
    for (let place = 1; place < length; place++) {
      const gap = this.times[place] - this.times[place - 1];
      this.places[place] = this.places[place - 1] + room(gap);
    }
    this.end = Math.max(this.places[length - 1] ?? 0, 1e-9);
  }

  place(time) {
    return interpolate(this.times, this.places, time);
  }

  time(place) {
    return interpolate(this.places, this.times, place);
  }

  /** The places of many times. */
  all(times) {
    return times.map((time) => this.place(time));
  }
}

/** The value at `at` between known points. */
function interpolate(from, to, at) {
  const last = from.length - 1;
  if (last < 0) return 0;
  const next = lowerBound(from, at);
  if (next > last) return to[last];
  if (next === 0 || from[next] === at) return to[next];
  const share = (at - from[next - 1]) / (from[next] - from[next - 1]);
  return to[next - 1] + share * (to[next] - to[next - 1]);
}
