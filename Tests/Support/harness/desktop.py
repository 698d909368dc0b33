"""A virtual X display that runs Debian's unmodified nheko, controlled only by mouse and keyboard."""

import math
import os
import signal
import struct
import subprocess

from .eventually import eventually
from .media import png_of
from .prerequisites import program

WIDTH, HEIGHT = 1200, 900


class Desktop:
    """An X server and the programs that were started on it."""

    def __init__(self, folder):
        for name in ("Xvfb", "xdotool", "nheko"):
            program(name, name.lower())
        self.folder = folder
        folder.mkdir()
        self.programs = []
        reading, writing = os.pipe()
        # Xvfb picks an unused display number and writes it to the pipe when it is ready.
        self._start(
            "Xvfb", "-displayfd", str(writing), "-screen", "0", f"{WIDTH}x{HEIGHT}x24", "-nolisten", "tcp",
            "-fbdir", str(folder), pass_fds=[writing],
        )  # fmt: skip
        os.close(writing)
        with os.fdopen(reading) as file:
            display = file.readline().strip()
        # Programs store their files in the test's directory and cannot reach the developer's desktop session.
        self.environment = {
            **os.environ, "DISPLAY": f":{display}", "DBUS_SESSION_BUS_ADDRESS": f"unix:path={folder}/nobody",
            "HOME": str(folder), "XDG_CONFIG_HOME": str(folder / "config"), "XDG_CACHE_HOME": str(folder / "cache"),
            "XDG_DATA_HOME": str(folder / "data"), "XDG_RUNTIME_DIR": str(folder), "TMPDIR": str(folder),
            "LANG": "C.UTF-8",
            "QT_QPA_PLATFORM": "xcb", "QT_QUICK_BACKEND": "software",
        }  # fmt: skip

    def _start(self, *words, **options):
        with open(self.folder / f"{words[0]}.log", "ab") as log:
            options = {"stdin": subprocess.DEVNULL, "stdout": log, "stderr": log, **options}
            process = subprocess.Popen(words, start_new_session=True, **options)
        self.programs.append(process)
        return process

    def start(self, *words):
        return self._start(*words, env=self.environment)

    def run(self, *words):
        done = subprocess.run(words, env=self.environment, capture_output=True, text=True, timeout=60)
        assert done.returncode == 0, f"{words[0]} ended with {done.returncode}\n{done.stdout}{done.stderr}"

    def click(self, place):
        self.run("xdotool", "mousemove", *map(str, place), "click", "1")

    def rows(self):
        """Returns the screen's rows. Each pixel is four bytes: blue, green, red and padding."""
        # Xvfb keeps its frame buffer in a file that has a header, a colour map and the pixels.
        data = (self.folder / "Xvfb_screen0").read_bytes()
        header = struct.unpack_from(">25I", data)
        size, width, height, step, colours = header[0], header[4], header[5], header[12], header[19]
        start = size + colours * 12
        return [data[start + step * row :][: width * 4] for row in range(height)]

    def shows(self, colour, *places):
        """Returns whether all the given pixels have this RGB colour."""
        rows = self.rows()
        return all(rows[y][4 * x : 4 * x + 3] == bytes(reversed(colour)) for x, y in places)

    def count(self, colour):
        """Returns the number of pixels that have this RGB colour."""
        return sum(row.count(bytes(reversed(colour))) for row in self.rows())

    def save(self, path):
        """Saves a screenshot as a PNG file."""
        rows = bytearray()
        for row in self.rows():
            line = bytearray(len(row) // 4 * 3)
            for colour in range(3):
                line[colour::3] = row[2 - colour :: 4]
            rows += b"\0" + line
        path.write_bytes(png_of(WIDTH, HEIGHT, bytes(rows)))

    def close(self):
        for process in reversed(self.programs):
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()


class NewNheko:
    """An nheko instance that is not logged in. URLs that it would open in a browser are written to a file."""

    BUTTON = (70, 77, 93)

    def __init__(self, desktop):
        self.desktop = desktop
        self.opened = desktop.folder / "opened"
        folder = desktop.folder / "programs"
        folder.mkdir()
        opener = folder / "xdg-open"
        opener.write_text(f'#!/bin/sh\necho "$1" >>{self.opened}\n')
        opener.chmod(0o755)
        desktop.environment["PATH"] = f"{folder}:{desktop.environment['PATH']}"
        settings = desktop.folder / "config" / "nheko"
        settings.mkdir(parents=True)
        (settings / "nheko.conf").write_text(
            "[General]\nrun_without_secure_secrets_service=true\n"
            f"[window]\nwidth={WIDTH}\nheight={HEIGHT}\n"
        )
        self.process = desktop.start("nheko", "--profile", f"new{os.getpid()}")

    def log_in_by_browser(self, url, user):
        """Starts a browser login and returns the URL that nheko opens."""
        self.while_running(lambda: self._has_buttons((485, 570), (645, 570)))
        self.desktop.click((681, 582))
        self.while_running(lambda: not self._has_buttons((485, 570)) and self._has_buttons((563, 620)))
        self.desktop.click((600, 424))
        self.desktop.run("xdotool", "type", user)
        self.desktop.run("xdotool", "key", "Tab")
        # nheko fails to discover the server by name, shows an error and asks for the URL.
        self.while_running(lambda: self._has_buttons((563, 670)) and not self._has_buttons((563, 620)))
        self.desktop.click((700, 547))
        self.desktop.run("xdotool", "key", "ctrl+a")
        self.desktop.run("xdotool", "type", url)
        self.desktop.run("xdotool", "key", "Tab")
        self.while_running(lambda: self._has_buttons((563, 620), (540, 670)))
        self.desktop.click((600, 680))
        return self.while_running(lambda: self.opened.exists() and self.opened.read_text().strip())

    def _has_buttons(self, *places):
        return self.desktop.shows(self.BUTTON, *places)

    def while_running(self, read):
        """Polls until `read` returns a truthy value, and returns it. Fails if nheko exits first."""

        def checked():
            assert self.process.poll() is None, "nheko has exited"
            return read()

        return eventually(checked, "nheko reaches the next step", math.inf)


class Nheko:
    """An nheko instance that starts logged in. Its window fills the screen."""

    def __init__(self, desktop, url, client):
        self.desktop = desktop
        folder = desktop.folder / "config" / "nheko"
        folder.mkdir(parents=True)
        # nheko allows only one instance per profile on a machine.
        profile = f"test{os.getpid()}"
        settings = {"access_token": client.token, "home_server": url, "user_id": f"@{client.user}", "device_id": client.device}
        lines = [f"{profile}\\auth\\{key}={value}" for key, value in settings.items()]
        (folder / "nheko.conf").write_text(
            # No keyring service is running, so nheko stores its secrets in this file.
            "[General]\nrun_without_secure_secrets_service=true\n"
            "[user]\ndesktop_notifications=false\n"
            f"[window]\nwidth={WIDTH}\nheight={HEIGHT}\n"
            "[profile]\n" + "\n".join(lines) + "\n"
        )
        self.process = desktop.start("nheko", "--profile", profile)

    def set_up_encryption(self):
        """Confirms the encryption setup dialog, if it is open."""
        self.desktop.click((1047, 861))

    def open_unread_room(self):
        """Closes the recovery key dialog, if it is open, and opens the room that has unread messages.

        A click on the room would not be safe to repeat, because a second click closes the room.
        """
        self.desktop.click((1146, 483))
        self.desktop.click((130, 400))
        self.desktop.run("xdotool", "key", "alt+a")

    def send(self, text):
        """Types a message into the open room and sends it."""
        self.desktop.click((700, 880))
        self.desktop.run("xdotool", "type", text)
        self.desktop.run("xdotool", "key", "Return")
