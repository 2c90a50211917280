"""The cases of the test `kubelet-undo`. Each makes a mistake, undoes it, and then asks the application.

They run inside the machine of `nodes/single.py`, where they reach pods, Services and volumes directly.

| module | purpose |
|---|---|
| `case` | the namespace of one case, with its commands and checks |
| `objects` | small applications, whose page shows what their process sees |
| `setups` | the applications that several cases start from |
| `groups` | the cases, with one module for each kind of harm |
"""
