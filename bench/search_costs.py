"""The table of what each search costs and finds, for real-bugs.py and tests/corpus/record."""

from collections import Counter, defaultdict


class SearchCosts:
    """Adds up the JSON records of sweeps."""

    def __init__(self):
        self.total_ns = 0
        self.cpu_ns = Counter()
        self.seeds = Counter()
        self.bugs = defaultdict(list)

    def add(self, sweep):
        self.total_ns += sweep["costs"]["cpu_ns"]
        for name, search in sweep["costs"]["searches"].items():
            self.cpu_ns[name] += search["cpu_ns"]
            self.seeds[name] += search.get("seeds", 0)

    def credit(self, bug, sweep, signature):
        """Credits a bug to the search that has first found its signature in this sweep."""
        searches = sweep["costs"]["searches"]
        [name] = [name for name in searches if signature in searches[name]["first_findings"]]
        self.bugs[name].append(bug)

    def table(self):
        lines = ["| search | seeds | CPU s | share | found first | bugs |",
                 "|---|--:|--:|--:|--:|---|"]
        for name, ns in self.cpu_ns.most_common():
            bugs = [bug if times == 1 else f"{bug} ({times} times)"
                    for bug, times in Counter(self.bugs[name]).items()]
            lines.append(f"| `{name}` | {self.seeds[name]:,} | {self.time(ns)} | "
                         f"{len(self.bugs[name])} | {', '.join(bugs)} |")
        shared_ns = self.total_ns - self.cpu_ns.total()
        lines.append(f"| boots, surveys, repeats and other | | {self.time(shared_ns)} | | |")
        return "\n".join(lines)

    def time(self, ns):
        return f"{ns / 1e9:.1f} | {100 * ns / self.total_ns:.0f} %"
